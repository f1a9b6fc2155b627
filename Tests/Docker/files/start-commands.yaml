# Nodes whose start commands depend on the files and scripts of other images.
services:
  # Strimzi's image has no start script.
  distribution:
    image: ${MARTLET_IMAGE}
    command:
      - sh
      - -ec
      - |
        bin/kafka-storage.sh format --standalone -c config/server.properties -t $$(bin/kafka-storage.sh random-uuid)
        bin/kafka-server-start.sh config/server.properties --override num.partitions=5
  # Confluent's image of Kafka 3.6 accepts a new cluster ID at every start.
  random-id:
    image: ${MARTLET_IMAGE}
    command:
      - bash
      - -ec
      - |
        cd /etc/confluent/docker
        echo 'kafka-storage format -c /etc/kafka/kafka.properties --ignore-formatted -t $$(kafka-storage random-uuid)' >> ensure
        exec ./run
  # A ZooKeeper broker gets its SCRAM users before it starts.
  scram:
    image: ${MARTLET_IMAGE}
    command:
      - bash
      - -ec
      - |
        kafka-configs --zookeeper localhost:2181 --alter --entity-type users --entity-name alice \
          --add-config 'SCRAM-SHA-256=[iterations=8192,password=first],SCRAM-SHA-512=[password=second]'
        exec /etc/kafka/docker/run
    environment:
      KAFKA_ZOOKEEPER_CONNECT: localhost:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:9092
  # The restrictions of the pods of Bitnami's chart.
  read-only:
    image: ${MARTLET_IMAGE}
    user: "1001:1001"
    read_only: true
    tmpfs: ["/tmp"]
    volumes: ["/bitnami/kafka"]
