# Adds a continuous backup to the three nodes of compose.yaml. In the repository root, run
#
#   export COMPOSE_FILE=docker/compose.yaml:docker/compose.backup.yaml
#   docker compose up -d
#
# The backup is stored in the volume `backup`. That protects against mistakes, but not against the loss of the host.
# To use S3, set BACKUP_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
# docs/operations/backup-deployments.md describes the restore.

x-store: &store
  BACKUP_URL: ${BACKUP_URL:-file:///var/lib/kafka/backup}
  AWS_ACCESS_KEY_ID:
  AWS_SECRET_ACCESS_KEY:

# The nodes read the backup only in a restore.
x-restorable-node: &restorable-node
  environment: *store
  volumes: ["backup:/var/lib/kafka/backup:ro"]

services:
  kafka-1: *restorable-node
  kafka-2: *restorable-node
  kafka-3: *restorable-node

  backup:
    image: ${MARTLET_IMAGE:-martlet}
    pull_policy: never
    restart: unless-stopped
    command:
      - sh
      - -c
      - >-
        exec martlet backup run --bootstrap-server kafka-1:9092,kafka-2:9092,kafka-3:9092 --to "$$BACKUP_URL"
        --retention P7D --http-listener 0.0.0.0:9700
    environment: *store
    ports: ["127.0.0.1:9700:9700"]
    volumes: ["backup:/var/lib/kafka/backup"]
    depends_on: [kafka-1]

volumes:
  backup:
