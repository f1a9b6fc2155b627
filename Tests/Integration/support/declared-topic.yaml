apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaTopic
metadata: {name: declared}
spec: {partitions: 1, replicas: 1}
