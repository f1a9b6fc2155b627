# Adds tiered storage on an S3 server (SeaweedFS) to the three nodes of compose.yaml. In the repository root, run
#
#   docker compose -p martlet -f docker/compose.yaml -f docker/compose.tiered.yaml up -d
#
# To remove the cluster and its data, replace `up -d` with `down -v`. With -f, some versions of Compose ignore .env,
# so -p names the project that `docker compose exec` uses.
#
# docs/operations/tiered-storage.md shows how to create a tiered topic. A browser can list the objects at
# http://localhost:8888/buckets/tiered/. The credentials are examples.

x-tiered-node: &tiered-node
  environment:
    KAFKA_REMOTE_LOG_STORAGE_SYSTEM_ENABLE: "true"
    KAFKA_REMOTE_LOG_STORAGE_URL: s3://tiered/martlet?endpoint=http://s3:8333&path-style=true
    AWS_ACCESS_KEY_ID: martlet
    AWS_SECRET_ACCESS_KEY: example-secret
    # Upload and delete segments within seconds. The defaults are 30 s, 30 s and 5 min.
    KAFKA_REMOTE_LOG_MANAGER_TASK_INTERVAL_MS: "1000"
    KAFKA_LOG_INITIAL_TASK_DELAY_MS: "1000"
    KAFKA_LOG_RETENTION_CHECK_INTERVAL_MS: "1000"

services:
  kafka-1: *tiered-node
  kafka-2: *tiered-node
  kafka-3: *tiered-node

  s3:
    image: chrislusf/seaweedfs:4.18
    command: ["server", "-s3", "-s3.config=/etc/s3-users.json", "-master.volumeSizeLimitMB=64", "-volume.max=50"]
    restart: unless-stopped
    volumes: ["./s3-users.json:/etc/s3-users.json:ro", "s3:/data"]
    ports: ["127.0.0.1:8888:8888"]

  # This service creates the bucket, and exits.
  create-bucket:
    image: ${MARTLET_IMAGE:-martlet}
    pull_policy: never
    command:
      - sh
      - -euc
      - |
        curl --fail --silent --show-error --retry 60 --retry-delay 1 --retry-all-errors \
          -X PUT --data 'Remote segments of Martlet' http://s3:8888/buckets/tiered/README
    depends_on: [s3, kafka-1]

volumes:
  s3:
