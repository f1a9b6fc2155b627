"""One broker of the Apache Kafka 3.x distribution in KAFKA3_HOME, with that distribution's ZooKeeper."""

import os
import subprocess

from kafka3 import java
from mixed_cluster import MixedCluster, wait_until, write_properties
from support.cluster import NodeFailed, port_is_free

KRAFT_SETTINGS = ("process.roles", "controller.listener.names", "controller.quorum.voters")


class ZooKeeperCluster(MixedCluster):
    def __init__(self, **properties):
        super().__init__(1, **properties)
        self.broker, self.zookeeper = self.nodes[1], None
        for name in KRAFT_SETTINGS:
            del self.broker.properties[name]
        listener = f"PLAINTEXT://{self.bootstrap}"
        self.broker.write_config(
            listeners=listener, advertised_listeners=listener, zookeeper_connect=f"127.0.0.1:{self.controller_port(1)}"
        )

    def start(self):
        settings = {
            "dataDir": os.path.join(self.directory, "zookeeper"),
            "clientPortAddress": "127.0.0.1",
            "clientPort": self.controller_port(1),
            "admin.enableServer": "false",
        }
        config = write_properties(os.path.join(self.directory, "zookeeper.properties"), settings)
        self.zookeeper = self.launch("org.apache.zookeeper.server.ZooKeeperServerMain", config, self.controller_port(1))
        self.broker.process = self.launch("kafka.Kafka", self.broker.config, self.broker.port)
        return self

    def launch(self, main_class, config, port):
        """Starts a server that writes to the broker's log, and waits until the server listens on `port`."""
        with open(self.broker.log, "ab") as output:
            process = subprocess.Popen([*java(main_class), config], stdout=output, stderr=output)
        try:
            wait_until(f"{main_class} to start", lambda: process.poll() is not None or not port_is_free(port))
        except AssertionError:
            process.kill()
            raise
        if process.poll() is not None:
            raise NodeFailed(f"{main_class} exited {process.returncode}\n{self.broker.tail()}")
        return process

    def stop(self):
        if self.zookeeper:
            self.zookeeper.kill()
            self.zookeeper.wait()
        super().stop()
