"""Installs and upgrades the Helm chart on a real kubelet, and uses the cluster through its Services."""

import itertools
import json
import os
import re
import socket
import tempfile
import time
import unittest

from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

from single_node import NODE_ADDRESS, TIMEOUT, ZONE, SingleNodeCluster, run, shell
from support.connect.databases import eventually
from support.security.certificates import Certificates

CHART = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docker", "helm", "martlet")
# The small requests let three pods fit on a machine with two processors.
VALUES = {
    "image": {"repository": "martlet-test", "pullPolicy": "Never"},
    "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}},
}
namespace_numbers = itertools.count(1)


def setUpModule():
    unittest.enterModuleContext(SingleNodeCluster()).start(os.environ["MARTLET_IMAGE_ARCHIVE"])


class Chart(unittest.TestCase):
    """Each test installs the release `martlet` in a new namespace with the `restricted` Pod Security Standard."""

    def setUp(self):
        self.namespace = f"kafka-{next(namespace_numbers)}"
        self.service = f"martlet.{self.namespace}.svc.cluster.local"
        self.client = {"bootstrap.servers": f"{self.service}:9092", "log_level": 0}
        run("kubectl", "create", "namespace", self.namespace)
        run("kubectl", "label", "namespace", self.namespace, "pod-security.kubernetes.io/enforce=restricted")
        self.addCleanup(run, "helm", "uninstall", "martlet", "--namespace", self.namespace, "--ignore-not-found")

    def kubectl(self, *arguments, **options):
        return run("kubectl", "--namespace", self.namespace, *arguments, **options)

    def items(self, kind):
        return json.loads(self.kubectl("get", kind, "--output=json").stdout)["items"]

    def pod_ids(self):
        return {pod["metadata"]["uid"] for pod in self.items("pods")}

    def deploy(self, check=True, **values):
        """Installs or upgrades the release."""
        command = ["helm", "upgrade", "--install", "martlet", CHART, "--namespace", self.namespace, "--values", "-"]
        return run(*command, input=json.dumps(VALUES | values), check=check)

    def rejection_of(self, **values):
        """Returns the error message of an upgrade that must fail."""
        done = self.deploy(check=False, **values)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        return done.stderr

    def diagnosis(self):
        logs = self.kubectl("logs", "--selector=app.kubernetes.io/name=martlet", "--prefix", "--tail=20", check=False)
        return self.kubectl("get", "pods,events").stdout + logs.stdout + logs.stderr

    def wait_until_ready(self, count=3):
        arguments = "statefulset/martlet", f"--for=jsonpath={{.status.readyReplicas}}={count}", "--timeout=280s"
        if self.kubectl("wait", *arguments, check=False).returncode != 0:
            self.fail(f"The pods did not become ready:\n{self.diagnosis()}")

    def create_topic(self, replicas=3):
        admin = AdminClient(self.client)
        admin.create_topics([NewTopic("t", 3, replicas)], request_timeout=TIMEOUT)["t"].result()

    def produce(self, values):
        """Writes the values, and checks that every record is acknowledged."""
        producer, results = Producer(self.client | {"enable.idempotence": True}), []
        for count, value in enumerate(values, 1):
            producer.produce("t", value, partition=count % 3, on_delivery=lambda error, _: results.append(error))
            producer.poll(0)
        producer.flush(TIMEOUT)
        self.assertEqual(results, [None] * count)

    def assert_consumes(self, values):
        consumer = Consumer(self.client | {"group.id": "g", "auto.offset.reset": "earliest"})
        self.addCleanup(consumer.close)
        consumer.subscribe(["t"])
        consumed = []

        def has_consumed_all():
            consumed.extend(record.value().decode() for record in consumer.consume(1000, 1) if not record.error())
            return len(consumed) >= len(values)

        eventually(has_consumed_all, lambda: f"{len(values)} records:\n{self.diagnosis()}", TIMEOUT)
        self.assertCountEqual(consumed, values)

    def test_a_rolling_restart_under_load_loses_and_duplicates_no_record(self):
        self.deploy()
        self.wait_until_ready()
        self.create_topic()
        old_pods, values = self.pod_ids(), []

        def values_until_all_pods_are_replaced():
            deadline = time.monotonic() + 2 * TIMEOUT
            while old_pods & self.pod_ids():
                self.assertLess(time.monotonic(), deadline, "The rolling restart did not finish.")
                for _ in range(20):
                    values.append(str(len(values)))
                    yield values[-1]
                    time.sleep(0.25)

        self.deploy(config={"log.retention.hours": 72})
        self.produce(values_until_all_pods_are_replaced())
        self.wait_until_ready()
        self.assert_consumes(values)
        admin = AdminClient(self.client)
        for broker in "012":
            [configs] = admin.describe_configs([ConfigResource("broker", broker)], request_timeout=TIMEOUT).values()
            self.assertEqual(configs.result()["log.retention.hours"].value, "72")
        restarts = [pod["status"]["containerStatuses"][0]["restartCount"] for pod in self.items("pods")]
        self.assertEqual(restarts, [0, 0, 0])

    def test_a_cluster_with_tls_and_sasl_serves_only_authenticated_clients_inside_and_outside(self):
        certificates = Certificates(self.enterContext(tempfile.TemporaryDirectory()))
        pods = f"*.martlet-headless.{self.namespace}.svc.cluster.local"
        certificates.make("node", names=f"DNS:{self.service},DNS:{pods},IP:{NODE_ADDRESS}")
        files = {"tls.crt": "node.crt", "tls.key": "node.key", "ca.crt": "ca.pem"}
        sources = [f"--from-file={key}={certificates.path(name)}" for key, name in files.items()]
        self.kubectl("create", "secret", "generic", "tls", *sources)
        self.kubectl("create", "secret", "generic", "users", "--from-literal=node=one", "--from-literal=admin=two")
        addresses = [f"{NODE_ADDRESS}:{30001 + broker}" for broker in range(3)]
        self.deploy(
            tls={"enabled": True, "secretName": "tls"},
            sasl={"enabled": True, "secretName": "users"},
            external={"enabled": True, "serviceType": "NodePort", "addresses": addresses},
            rack={"enabled": True},
        )
        self.wait_until_ready()
        without_tls = dict(self.client)
        without_sasl = self.client | certificates.librdkafka()
        login = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "admin", "sasl.password": "two"}
        self.client = without_sasl | login | {"security.protocol": "sasl_ssl"}
        self.create_topic()
        self.produce("abc")
        for client in without_tls, without_sasl, self.client | {"sasl.password": "wrong"}:
            with self.assertRaises(KafkaException):
                AdminClient(client).list_topics(timeout=3)

        self.client["bootstrap.servers"] = addresses[0]
        self.assert_consumes("abc")
        admin = AdminClient(self.client)
        brokers = admin.describe_cluster(request_timeout=TIMEOUT).result().nodes
        self.assertCountEqual(
            [(f"{broker.host}:{broker.port}", broker.rack) for broker in brokers],
            [(address, ZONE) for address in addresses],
        )

    def test_a_larger_volume_size_is_rejected_with_commands_after_which_the_upgrade_succeeds(self):
        one_node = {"replicas": 1, "controllers": {"replicas": 1}}
        self.deploy(**one_node, storage={"size": "1Gi"})
        self.wait_until_ready(1)
        self.create_topic(replicas=1)
        self.produce("abc")
        pods = self.pod_ids()
        self.deploy(**one_node, storage={"size": "1024Mi"})
        self.assertIn("cannot shrink", self.rejection_of(**one_node, storage={"size": "0.5Gi"}))
        for storage in {"className": "ssd"}, {"persistent": False}:
            self.assertIn("Restore their values", self.rejection_of(**one_node, storage={"size": "1Gi"} | storage))
        self.assertIn("cannot change after installation", self.rejection_of(storage={"size": "1Gi"}))

        larger = one_node | {"storage": {"size": "2Gi"}}
        expand, detach = re.findall(r"(?m)^ *(kubectl .*)$", self.rejection_of(**larger))
        shell(detach)
        # Without the first command, the upgrade would succeed although the volume keeps its size.
        self.assertIn(expand, self.rejection_of(**larger))
        shell(expand)
        self.deploy(**larger)
        self.wait_until_ready(1)
        self.assertEqual([claim["spec"]["resources"]["requests"]["storage"] for claim in self.items("pvc")], ["2Gi"])
        self.assertEqual(self.pod_ids(), pods)
        self.assert_consumes("abc")

    def test_a_release_with_empty_volumes_is_restored_from_the_backup_of_an_earlier_release(self):
        claim = {
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": {"name": "backup"},
            "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
        }
        self.kubectl("apply", "--filename=-", input=json.dumps(claim))
        url = "file:///mnt/backup/first"
        shared = {
            "extraVolumes": [{"name": "backup", "persistentVolumeClaim": {"claimName": "backup"}}],
            "extraVolumeMounts": [{"name": "backup", "mountPath": "/mnt/backup"}],
        }
        self.deploy(**shared, backup={"url": url})
        self.wait_until_ready()
        self.create_topic()
        self.produce("abc")

        def listing():
            command = ["exec", "martlet-backup-0", "--", "martlet", "backup", "list", "--from", url, "--json"]
            return json.loads(self.kubectl(*command, check=False).stdout or "{}")

        content = {"topic": "t", "partitions": 3, "offsets": 3}
        eventually(lambda: content in listing().get("contents", []), self.diagnosis, TIMEOUT)
        newest = listing()["newest"]
        run("helm", "uninstall", "martlet", "--namespace", self.namespace, "--wait")
        self.kubectl("delete", "pvc", *[f"data-martlet-{ordinal}" for ordinal in range(3)])
        self.deploy(**shared, restore={"url": url, "time": newest})
        self.wait_until_ready()
        self.assert_consumes("abc")

    def test_the_console_of_a_cluster_without_sasl_is_reachable_only_inside_the_pod(self):
        self.deploy(replicas=1, controllers={"replicas": 1})
        self.wait_until_ready(1)
        self.assertIn("<title>", self.kubectl("exec", "martlet-0", "--", "curl", "-fsS", "localhost:9644/").stdout)
        [pod] = self.items("pods")
        with self.assertRaises(ConnectionRefusedError):
            socket.create_connection((pod["status"]["podIP"], 9644), timeout=30)
