"""`status`, `doctor` and the console report only the health that they have observed (docs/design/health.md)."""

import json
import time
import unittest

from confluent_kafka import ConsumerGroupTopicPartitions, TopicPartition
from confluent_kafka.admin import AdminClient

from support.cluster import PORT_BASE, Cluster, run
from support.connect.databases import eventually
from support.console.console_client import ConsoleClient
from support.remedies import preloaded
from support.security.certificates import encrypt
from support.tcp_proxy import LatencyProxy, StallingProxy


def status(servers, *options):
    done = run("status", "--bootstrap-server", servers, "--json", *options, check=False)
    return done.returncode, json.loads(done.stdout)


class HealthCase(unittest.TestCase):
    def start(self, cluster):
        self.addCleanup(cluster.stop)
        return cluster.start(120)


class LostQuorum(HealthCase):
    def test_killed_brokers_are_not_shown_as_up_and_the_metadata_is_shown_as_stale(self):
        # An isolated leader closes the connections that request metadata, and the console then returns status 503.
        cluster = self.start(Cluster(3, leader_isolation_timeout_ms=-1))
        server = f"127.0.0.1:{cluster.port(1)}"
        run(
            "topics",
            "--bootstrap-server",
            server,
            "--create",
            "--topic",
            "t",
            "--replica-assignment",
            "1:2:3,2:3:1,3:1:2",
        )
        console = ConsoleClient(cluster.http_port(1))
        page = console.wait("cluster", lambda page: [broker["state"] for broker in page["brokers"]] == ["up"] * 3)
        self.assertFalse(page["metadata"]["isStale"])
        code, report = status(server)
        self.assertEqual((code, report["health"]), (0, "healthy"))
        self.assertLess(report["metadataAgeMs"], 5000)

        cluster.nodes[2].pause()
        cluster.nodes[3].kill()
        page = console.wait("cluster", lambda page: page["metadata"]["isStale"])
        self.assertGreater(page["metadata"]["ageMs"], 5000)
        # The frozen broker only times out, which does not show that it has failed.
        states = ["up", "unverified", "unreachable"]
        page = console.wait("cluster", lambda page: [broker["state"] for broker in page["brokers"]] == states)
        self.assertEqual([broker["outOfSync"] for broker in page["brokers"]], [0, 0, 3])
        self.assertGreater(page["totals"]["offline"], 0)
        self.assertEqual(console.get("topics")["topics"][0]["underReplicated"], 3)
        self.assertFalse(cluster.nodes[1].is_ready())
        for tool in ("status", "doctor"):
            done = run(tool, "--bootstrap-server", server, check=False)
            self.assertEqual(done.returncode, 3)
            self.assertRegex(done.stdout, r"Metadata: from broker 1, \d+\.\d s old \(stale\)")
            self.assertNotIn(" 0 under-replicated", done.stdout)
            self.assertNotIn("recover-quorum", done.stdout, "node 2 may still have the metadata")

        cluster.nodes[2].resume()
        console.wait("health", lambda health: not health["metadata"]["isStale"] and health["unavailableBrokers"] == [3])

    def test_a_controller_without_a_majority_is_not_ready(self):
        cluster = Cluster(3, process_roles="controller")
        for number, node in cluster.nodes.items():
            node.write_config(listeners=f"CONTROLLER://127.0.0.1:{cluster.controller_port(number)}")
        self.start(cluster)
        leader = eventually(cluster.controller, "an active controller")
        follower, other = (node for number, node in cluster.nodes.items() if number != leader)
        other.pause()
        cluster.nodes[leader].pause()
        eventually(lambda: not follower.is_ready(), "status 503 from /ready")
        other.resume()
        follower.wait_ready(120)


class Timeouts(HealthCase):
    def start_behind(self, proxy_type):
        """Starts one node with a second listener that is reachable only through a proxy."""
        cluster = Cluster(1, offsets_topic_num_partitions=1)
        real, advertised = cluster.port(8), cluster.port(9)
        node = cluster.nodes[1]
        node.write_config(
            listeners=f"{node.properties['listeners']},FAR://127.0.0.1:{real}",
            advertised_listeners=f"PLAINTEXT://{cluster.bootstrap},FAR://127.0.0.1:{advertised}",
            listener_security_protocol_map="PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,FAR:PLAINTEXT",
        )
        self.cluster, self.far = self.start(cluster), f"127.0.0.1:{advertised}"
        proxy = proxy_type({advertised: real})
        self.addCleanup(proxy.stop)
        return proxy

    def test_a_cluster_behind_a_slow_link_is_healthy(self):
        proxy = self.start_behind(LatencyProxy)
        proxy.delay = 0.9
        code, report = status(self.far, "--timeout-ms", "50000")
        self.assertEqual((code, report["health"]), (0, "healthy"), report)

    def test_status_ends_at_its_timeout_and_reports_the_missing_health_data_as_unverified(self):
        proxy = self.start_behind(StallingProxy)
        self.cluster.create_topic("wide", 150)
        proxy.limit = 3_000
        started = time.monotonic()
        code, report = status(self.far, "--timeout-ms", "4000")
        self.assertLess(time.monotonic() - started, 8)
        self.assertEqual((code, report["health"]), (2, "unverified"), report)
        self.assertIn("topics-unknown", [problem["check"] for problem in report["problems"]])

    def test_status_reads_the_offsets_of_many_groups_with_few_round_trips(self):
        proxy = self.start_behind(LatencyProxy)
        self.cluster.create_topic("t")
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap})
        for number in range(250):
            offsets = ConsumerGroupTopicPartitions(f"group-{number}", [TopicPartition("t", 0, 0)])
            for result in admin.alter_consumer_group_offsets([offsets]).values():
                result.result(60)
        # One request for each group would take 50 s.
        proxy.delay = 0.1
        _, report = status(self.far)
        self.assertEqual((report["groupCount"], report["groupErrors"]), (250, []))


class ShortLivedCertificate(HealthCase):
    def test_a_new_certificate_that_is_valid_for_one_day_causes_no_finding(self):
        cluster = Cluster(1)
        certificates = encrypt(cluster)
        certificates.make("node-1", days=1)
        self.start(cluster)
        code, report = status(cluster.bootstrap, "--command-config", certificates.properties("admin"))
        self.assertEqual((code, report["problems"]), (0, []))

    def test_a_certificate_that_has_expired_only_by_the_clock_of_its_node_is_valid(self):
        cluster = Cluster(1)
        certificates = encrypt(cluster)
        node = cluster.nodes[1]
        # A node does not start if the certificate of an internal listener has expired by its clock.
        node.properties["listeners"] += f",EXTERNAL://127.0.0.1:{cluster.port(9)}"
        node.properties["listener.security.protocol.map"] += ",EXTERNAL:SSL"
        node.properties["listener.name.external.ssl.keystore.location"] = certificates.make("external", days=1)
        node.write_config()
        shifted = preloaded(cluster, "shifted_clock", MARTLET_CLOCK_SHIFT=str(2 * 86_400))
        node.prefix = ["env", *(f"{name}={value}" for name, value in shifted.items())]
        self.start(cluster)
        code, report = status(cluster.bootstrap, "--command-config", certificates.properties("admin"))
        self.assertEqual((code, report["health"]), (0, "healthy"), report["problems"])


class Disagreement(HealthCase):
    def checks(self, servers):
        code, report = status(servers)
        self.assertEqual((code, report["health"]), (3, "unavailable"), report)
        doctor = json.loads(run("doctor", "--bootstrap-server", servers, "--json", check=False).stdout)
        reported = {problem["check"] for problem in report["problems"]}
        return reported & {finding["check"] for finding in doctor["findings"]}

    def test_bootstrap_servers_of_two_clusters_are_reported(self):
        first, second = self.start(Cluster(1)), self.start(Cluster(1, port_base=PORT_BASE + 10))
        self.assertIn("cluster-id-mismatch", self.checks(f"{first.bootstrap},{second.bootstrap}"))

    def test_two_quorums_with_one_cluster_id_are_reported(self):
        first, second = Cluster(1), Cluster(3, port_base=PORT_BASE + 10)
        second.cluster_id = first.cluster_id
        self.start(first), self.start(second)
        self.assertIn("quorum-disagreement", self.checks(f"{first.bootstrap},{second.bootstrap}"))


if __name__ == "__main__":
    unittest.main()
