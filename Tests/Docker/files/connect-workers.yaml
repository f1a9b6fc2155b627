# Connect workers with the variables of Confluent's and Debezium's images, and a broker in the style of Debezium's.
services:
  kafka:
    image: ${MARTLET_IMAGE}
    environment:
      NODE_ID: "1"
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_LISTENERS: PLAINTEXT://kafka:9092,CONTROLLER://kafka:9093
  confluent:
    image: ${MARTLET_IMAGE}
    environment:
      CONNECT_BOOTSTRAP_SERVERS: kafka:9092
      CONNECT_REST_ADVERTISED_HOST_NAME: confluent
      CONNECT_GROUP_ID: confluent
      CONNECT_CONFIG_STORAGE_TOPIC: confluent-configs
      CONNECT_OFFSET_STORAGE_TOPIC: confluent-offsets
      CONNECT_STATUS_STORAGE_TOPIC: confluent-status
      CONNECT_CONFIG_STORAGE_REPLICATION_FACTOR: "1"
      CONNECT_OFFSET_STORAGE_REPLICATION_FACTOR: "1"
      CONNECT_STATUS_STORAGE_REPLICATION_FACTOR: "1"
      CONNECT_KEY_CONVERTER: org.apache.kafka.connect.storage.StringConverter
      CONNECT_VALUE_CONVERTER: org.apache.kafka.connect.storage.StringConverter
      CONNECT_PLUGIN_PATH: /usr/share/java,/usr/share/confluent-hub-components
      CONNECT_LOG4J_LOGGERS: org.reflections=ERROR
      CONNECT_FILE_CONNECTOR_DIRECTORIES: /tmp
  debezium:
    image: ${MARTLET_IMAGE}
    environment:
      BOOTSTRAP_SERVERS: kafka:9092
      GROUP_ID: "1"
      CONFIG_STORAGE_TOPIC: debezium-configs
      OFFSET_STORAGE_TOPIC: debezium-offsets
      CONNECT_FILE_CONNECTOR_DIRECTORIES: /tmp
