# PostgreSQL, a Martlet broker, a Connect worker and an S3 server. README.md describes the pipeline.
#
# The passwords are examples, and the published ports are on loopback only.

x-martlet: &martlet
  image: ${MARTLET_IMAGE:-martlet}
  # The image is built locally. No registry has it.
  pull_policy: never

services:
  postgres:
    image: postgres:17
    command: ["postgres", "-c", "wal_level=logical"]
    environment: {POSTGRES_USER: martlet, POSTGRES_PASSWORD: example, POSTGRES_DB: shop}
    volumes: ["./shop.sql:/docker-entrypoint-initdb.d/shop.sql:ro"]
    healthcheck:
      # The server does not listen on TCP until it has run shop.sql.
      test: ["CMD", "pg_isready", "-h", "127.0.0.1", "-U", "martlet", "-d", "shop"]
      interval: 2s
      retries: 60

  s3:
    image: chrislusf/seaweedfs:4.18
    command: ["server", "-s3", "-s3.config=/etc/s3-users.json", "-master.volumeSizeLimitMB=64", "-volume.max=50"]
    volumes: ["./s3-users.json:/etc/s3-users.json:ro"]
    # The S3 API, for DuckDB on the host.
    ports: ["127.0.0.1:8333:8333"]

  kafka:
    <<: *martlet
    # Only this service has `build`, so that the image is compiled once.
    build: {context: ../../.., dockerfile: docker/Dockerfile}
    environment:
      KAFKA_NODE_ID: "1"
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: "1"

  connect:
    <<: *martlet
    command: ["martlet", "connect-distributed", "/etc/connect/worker.properties"]
    environment: {DATABASE_PASSWORD: example, AWS_ACCESS_KEY_ID: martlet, AWS_SECRET_ACCESS_KEY: example-secret}
    volumes: [".:/etc/connect:ro"]
    ports: ["127.0.0.1:8083:8083"]
    depends_on:
      kafka: {condition: service_healthy}
    healthcheck:
      test: ["CMD", "curl", "--fail", "--silent", "http://127.0.0.1:8083/health"]
      interval: 2s
      retries: 60

  # This service creates the bucket and the connectors, and exits.
  setup:
    <<: *martlet
    command:
      - sh
      - -euc
      - |
        curl --fail --silent --show-error --retry 60 --retry-delay 1 --retry-all-errors \
          --output /dev/null -X PUT --data 'Tables of the shop' http://s3:8888/buckets/lake/README
        martlet connect --url http://connect:8083 apply /etc/connect/capture.properties /etc/connect/lake.properties
    volumes: [".:/etc/connect:ro"]
    depends_on:
      postgres: {condition: service_healthy}
      connect: {condition: service_healthy}
      s3: {condition: service_started}
