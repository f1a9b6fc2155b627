# The services beside the three nodes of docker/compose.yaml, whose directory paths here start from:
#
#   docker compose -p martlet -f docker/compose.yaml -f docs/examples/orders/compose.yaml up -d

x-service: &service
  image: martlet-orders
  pull_policy: never
  # A service that started earlier would auto-create its topics with one partition.
  depends_on:
    topics: {condition: service_completed_successfully}
  restart: unless-stopped

x-environment: &environment
  BOOTSTRAP: kafka-1:9092,kafka-2:9092,kafka-3:9092

services:
  topics:
    image: ${MARTLET_IMAGE:-martlet}
    pull_policy: never
    depends_on:
      kafka-1: {condition: service_healthy}
      kafka-2: {condition: service_healthy}
      kafka-3: {condition: service_healthy}
    command:
      - sh
      - -euc
      - |
        for topic in order-events inventory-status payment-status shipping-status order-confirmations; do
          kafka-topics.sh --bootstrap-server kafka-1:9092,kafka-2:9092,kafka-3:9092 --create --if-not-exists \
            --topic $$topic --partitions 6 --replication-factor 3 --config retention.ms=-1
        done

  order-service:
    <<: *service
    # Only the first service has `build`, so that the image is built once.
    build: ../docs/examples/orders
    command: ["order-service"]
    ports: ["127.0.0.1:8080:8080"]
    environment: {<<: *environment, LISTEN: ":8080"}

  inventory:
    <<: *service
    command: ["python3", "inventory.py"]
    environment: {<<: *environment}

  payment:
    <<: *service
    command: ["payment"]
    environment: {<<: *environment}

  shipping:
    <<: *service
    command: ["python3", "shipping.py"]
    environment: {<<: *environment}

  confirmations:
    <<: *service
    command: ["python3", "confirmations.py"]
    environment: {<<: *environment}
