# A node in the style of Confluent's image, with the usual health check commands and two tool containers.
services:
  kafka:
    image: ${MARTLET_IMAGE}
    command: ["bash", "-c", "sleep 1 && /etc/confluent/docker/run"]
    healthcheck:
      test: >-
        nc -z localhost 9092 && wget -q -O /dev/null localhost:9644/ready && curl -fs localhost:9644/live
        && ps aux | grep -q '[k]afka' && netstat -ltn | grep -q 9092
        && /usr/bin/kafka-topics --bootstrap-server localhost:9092 --list
        && /opt/bitnami/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092
      interval: 1s
      retries: 100
    environment:
      KAFKA_NODE_ID: "1"
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:29093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://kafka:29093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
  init:
    image: ${MARTLET_IMAGE}
    command: >-
      bash -c 'cub kafka-ready -b kafka:9092 1 60
      && kafka-topics --bootstrap-server kafka:9092 --create --topic orders --partitions 4'
    environment: {KAFKA_BROKER_ID: ignored, KAFKA_ZOOKEEPER_CONNECT: ignored}
  client:
    image: ${MARTLET_IMAGE}
    command: ["sh", "-c", "while true; do sleep 1; done"]
  never-started:
    image: ${MARTLET_IMAGE}
    command: ["sh", "-c", "while true; do sleep 1; done; /etc/kafka/docker/run"]
    environment: {KAFKA_LISTENERS: "PLAINTEXT://:9092"}
