# Three nodes in the style of Bitnami's image, with SASL on every listener and an authorizer.
x-node: &node
  image: ${MARTLET_IMAGE}
  user: "1001"
x-environment: &environment
  KAFKA_KRAFT_CLUSTER_ID: Ym10bmFtaS1zYXNsLXRlcw
  KAFKA_CFG_PROCESS_ROLES: controller,broker
  KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 0@a:9093,1@b:9093,2@c:9093
  KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CFG_INTER_BROKER_LISTENER_NAME: SASL_PLAINTEXT
  KAFKA_CFG_LISTENERS: SASL_PLAINTEXT://:9092,CONTROLLER://:9093
  KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT
  KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL: SCRAM-SHA-512
  KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL: PLAIN
  KAFKA_CFG_AUTHORIZER_CLASS_NAME: org.apache.kafka.metadata.authorizer.StandardAuthorizer
  KAFKA_CFG_SUPER_USERS: User:admin;User:broker;User:controller
  KAFKA_CLIENT_USERS: admin,guest
  KAFKA_CLIENT_PASSWORDS: admin-secret,guest-secret
  KAFKA_INTER_BROKER_USER: broker
  KAFKA_INTER_BROKER_PASSWORD: broker-secret
  KAFKA_CONTROLLER_USER: controller
  KAFKA_CONTROLLER_PASSWORD: controller-secret
  KAFKA_CREATE_TOPICS: orders:2:3
services:
  a: {<<: *node, volumes: ["data-a:/bitnami/kafka"], environment: {<<: *environment, KAFKA_CFG_NODE_ID: "0"}}
  b: {<<: *node, volumes: ["data-b:/bitnami"], environment: {<<: *environment, KAFKA_CFG_NODE_ID: "1"}}
  c: {<<: *node, environment: {<<: *environment, KAFKA_CFG_NODE_ID: "2"}}
volumes:
  data-a:
  data-b:
