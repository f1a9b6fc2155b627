# One node in the style of Bitnami's image, with PEM certificates. The image requires client certificates by default.
services:
  kafka:
    image: ${MARTLET_IMAGE}
    ports: ["127.0.0.1:19092:19092"]
    volumes: ["${CERTIFICATES}:/opt/bitnami/kafka/config/certs:ro"]
    environment:
      KAFKA_CFG_NODE_ID: "0"
      KAFKA_CFG_PROCESS_ROLES: controller,broker
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 0@localhost:9093
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CFG_INTER_BROKER_LISTENER_NAME: SECURE
      KAFKA_CFG_LISTENERS: SECURE://:19092,CONTROLLER://:9093
      KAFKA_CFG_ADVERTISED_LISTENERS: SECURE://127.0.0.1:19092
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: SECURE:SSL,CONTROLLER:PLAINTEXT
      KAFKA_TLS_TYPE: PEM
      KAFKA_CREATE_TOPICS: orders:1:1
