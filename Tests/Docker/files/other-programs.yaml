# Services whose image was replaced by mistake, because they run programs that Martlet's image does not contain.
services:
  zookeeper:
    image: ${MARTLET_IMAGE}
    environment: {ZOOKEEPER_CLIENT_PORT: "2181"}
  ksqldb:
    image: ${MARTLET_IMAGE}
    environment: {KSQL_BOOTSTRAP_SERVERS: "kafka:9092"}
  rest-proxy:
    image: ${MARTLET_IMAGE}
    environment: {KAFKA_REST_BOOTSTRAP_SERVERS: "kafka:9092", KAFKA_REST_LISTENERS: "http://0.0.0.0:8082"}
  web-ui:
    image: ${MARTLET_IMAGE}
    environment: {KAFKA_CLUSTERS_0_BOOTSTRAPSERVERS: "kafka:9092"}
