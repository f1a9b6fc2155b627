# A real ZooKeeper from Debian's package, for the compose files that still start one.
ARG BASE_IMAGE=debian:bookworm-slim
FROM ${BASE_IMAGE}
RUN mkdir -p /usr/share/man/man1 && apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends zookeeper
CMD ["java", "-Xmx128m", "-Dzookeeper.admin.enableServer=false", "-cp", "/usr/share/java/*", \
     "org.apache.zookeeper.server.ZooKeeperServerMain", "2181", "/tmp/zookeeper"]
