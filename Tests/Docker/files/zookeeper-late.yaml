# A broker that cannot start without ZooKeeper, because its ID is not 1. The test starts ZooKeeper after the broker.
services:
  zookeeper:
    image: martlet-test-zookeeper
  kafka:
    image: ${MARTLET_IMAGE}
    environment:
      KAFKA_BROKER_ID: "1001"
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
