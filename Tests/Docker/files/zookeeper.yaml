# Brokers in the style of wurstmeister's image, which share a real ZooKeeper and have no IDs.
services:
  zookeeper:
    image: martlet-test-zookeeper
  kafka:
    image: ${MARTLET_IMAGE}
    depends_on: [zookeeper]
    environment:
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_CREATE_TOPICS: orders:3:1,users:1:1:compact
