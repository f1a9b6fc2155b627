# A node in the style of Bitnami's image, whose start command writes to Bitnami's configuration directory.
services:
  kafka:
    image: ${MARTLET_IMAGE}
    user: "1001"
    command:
      - bash
      - -ec
      - |
        echo num.partitions=7 >> /opt/bitnami/kafka/config/server.properties
        exec /opt/bitnami/scripts/kafka/entrypoint.sh /opt/bitnami/scripts/kafka/run.sh
    environment:
      KAFKA_CFG_NODE_ID: "0"
      KAFKA_CFG_PROCESS_ROLES: controller,broker
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 0@kafka:9093
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
