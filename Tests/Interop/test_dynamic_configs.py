"""Takes over the dynamic broker configs that Kafka wrote to the metadata log."""

import os

from mixed_cluster import KAFKA, MARTLET, InteropTest, MixedCluster, write_properties
from support.cluster import run
from support.security.logins import plain


class DynamicConfigs(InteropTest):
    def test_martlet_applies_a_listener_and_variables_that_kafka_stored(self):
        cluster = self.own(MixedCluster(1)).start(KAFKA)
        node, address = cluster.nodes[1], f"127.0.0.1:{cluster.port_base + 50}"
        secrets = write_properties(os.path.join(cluster.directory, "secrets"), {"password": "hunter2", "ms": 4711000})
        changes = write_properties(
            os.path.join(cluster.directory, "changes"),
            {
                "config.providers": "file",
                "config.providers.file.class": "org.apache.kafka.common.config.provider.FileConfigProvider",
                "log.retention.ms": f"${{file:{secrets}:ms}}",
                "listeners": f"{node.properties['listeners']},EXTRA://{address}",
                "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTRA:SASL_PLAINTEXT",
                "listener.name.extra.sasl.enabled.mechanisms": "PLAIN",
                "listener.name.extra.plain.sasl.jaas.config": plain(
                    "node", "x", f'user_ann="${{file:{secrets}:password}}"'
                ),
            },
        )
        cluster.tool(
            "configs",
            "--alter",
            "--entity-type",
            "brokers",
            "--entity-name",
            "1",
            "--add-config-file",
            changes,
            implementation=KAFKA,
        )
        cluster.create_topic("orders")
        client = write_properties(
            os.path.join(cluster.directory, "ann"),
            {
                "security.protocol": "SASL_PLAINTEXT",
                "sasl.mechanism": "PLAIN",
                "sasl.jaas.config": plain("ann", "hunter2"),
            },
        )

        node.terminate()
        node.restart_as(MARTLET)
        self.assertIn(
            " retention.ms=4711000 ",
            cluster.tool("configs", "--describe", "--all", "--entity-type", "topics", "--entity-name", "orders").stdout,
        )
        # `advertised.listeners` does not name the new listener, so the client uses only its bootstrap connection.
        self.assertIn(
            "orders", run("topics", "--bootstrap-server", address, "--command-config", client, "--list").stdout
        )
