"""Tests cordoned log directories (KIP-1066) between a broker and a controller of different implementations."""

import json

import distribution
from mixed_cluster import KAFKA, MARTLET, InteropTest, MixedCluster, wait_until


class MixedCordoning(InteropTest):
    def test_kafka_controller_honours_the_cordon_of_a_martlet_broker(self):
        self.cordon_and_uncordon(broker=MARTLET, controller=KAFKA)

    def test_martlet_controller_honours_the_cordon_of_a_kafka_broker(self):
        self.cordon_and_uncordon(broker=KAFKA, controller=MARTLET)

    def cordon_and_uncordon(self, broker, controller):
        if distribution.release() < (4, 3):
            self.skipTest("Kafka supports cordoning from version 4.3")
        cluster = self.own(MixedCluster(brokers=1, controllers=1, directories=2, cordoned_log_dirs="*"))
        cluster.start(broker, controller)

        def create():
            return cluster.tool("topics", "--create", "--topic", "orders", "--partitions", "4", check=False)

        self.assertIn("cordoned", create().stderr + create().stdout)
        cordoned, usable = cluster.brokers[0].log_dirs
        cluster.tool(
            "configs", "--alter", "--broker", "1", "--add-config", f"cordoned.log.dirs={cordoned}", implementation=KAFKA
        )
        wait_until("the controller to accept a topic", lambda: create().returncode == 0)

        def directories():
            (described,) = json.loads(cluster.tool("log-dirs", "--describe", "--json").stdout)["brokers"]
            return {entry["path"]: (entry["isCordoned"], len(entry["partitions"])) for entry in described["logDirs"]}

        wait_until("all replicas", lambda: sum(count for _, count in directories().values()) == 4)
        self.assertEqual(directories(), {cordoned: (True, 0), usable: (False, 4)})
