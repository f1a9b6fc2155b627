# A node in the style of Bitnami's image. The first service gives the volume to the user $OWNER, as another image would.
x-node: &node
  image: ${MARTLET_IMAGE}
  volumes: ["data:/bitnami/kafka"]
  environment:
    KAFKA_CFG_NODE_ID: "0"
services:
  previous:
    <<: *node
    user: ${OWNER}
  kafka: *node
  restricted:
    <<: *node
    security_opt: ["no-new-privileges"]
volumes:
  data:
