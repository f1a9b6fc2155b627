# One volume with the log directory `data`. At /kafka, the volume that the image declares for Debezium hides that directory.
services:
  visible:
    image: ${MARTLET_IMAGE}
    user: "0"
    volumes: ["data:/mnt/kafka"]
    environment:
      KAFKA_LOG_DIRS: /mnt/kafka/data
  hidden:
    image: ${MARTLET_IMAGE}
    volumes: ["data:/kafka"]
    environment:
      KAFKA_LOG_DIRS: /kafka/data
volumes:
  data:
