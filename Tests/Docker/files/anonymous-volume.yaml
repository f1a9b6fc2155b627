# A node in the style of Debezium's image, which keeps its data in an anonymous volume.
services:
  kafka:
    image: ${MARTLET_IMAGE}
    environment:
      NODE_ID: "4"
      KAFKA_LOG_DIRS: ${LOG_DIRS}
