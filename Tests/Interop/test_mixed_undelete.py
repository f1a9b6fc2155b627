"""Tests that undeletion is rejected with a reason while a controller or a broker runs Apache Kafka."""

from mixed_cluster import KAFKA, MARTLET, InteropTest, MixedCluster


class MixedUndeletion(InteropTest):
    def test_undeletion_is_rejected_if_the_controller_runs_kafka(self):
        self.assertIn("only if the controller runs Martlet", self.undelete(broker=MARTLET, controller=KAFKA))

    def test_undeletion_is_rejected_if_a_broker_runs_kafka(self):
        output = self.undelete(broker=KAFKA, controller=MARTLET)
        self.assertIn("does not support ListDeletedTopics", output)
        self.assertIn("runs Apache Kafka", output)

    def undelete(self, broker, controller):
        """Deletes a topic, and returns the output of the failed undeletion."""
        cluster = self.own(MixedCluster(brokers=1, controllers=1))
        cluster.start(broker, controller)
        cluster.tool("topics", "--create", "--topic", "orders")
        cluster.tool("topics", "--delete", "--topic", "orders")
        done = cluster.tool("topics", "--undelete", "--topic", "orders", check=False)
        self.assertEqual(done.returncode, 1)
        return done.stdout
