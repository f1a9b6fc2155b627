"""The base class of the tests that install the Helm chart, and a producer that writes while pods are replaced."""

import contextlib
import itertools
import json
import threading
import time
import unittest

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewTopic

from single_node import NODE_ADDRESS, TIMEOUT, run
from support.connect.databases import eventually
from support.helm import CHART

# The small requests let three pods fit on a machine with two processors.
VALUES = {
    "image": {"repository": "martlet-test", "pullPolicy": "Never"},
    "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}},
}
namespace_numbers = itertools.count(1)


class Release(unittest.TestCase):
    """Each test installs the release `martlet` in a new namespace with the `restricted` Pod Security Standard."""

    def setUp(self):
        self.namespace = f"kafka-{next(namespace_numbers)}"
        self.service = f"martlet.{self.namespace}.svc.cluster.local"
        self.client = {"bootstrap.servers": f"{self.service}:9092", "log_level": 0}
        run("kubectl", "create", "namespace", self.namespace)
        run("kubectl", "label", "namespace", self.namespace, "pod-security.kubernetes.io/enforce=restricted")
        self.addCleanup(run, "kubectl", "delete", "namespace", self.namespace, "--wait=false")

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

    def apply_template(self, **values):
        """Applies the output of `helm template`, as Argo CD does, and returns the errors."""
        command = ["helm", "template", "martlet", CHART, "--namespace", self.namespace, "--values", "-"]
        manifests = run(*command, input=json.dumps(VALUES | values)).stdout
        done = self.kubectl("apply", "--filename=-", input=manifests, check=False)
        return done.stderr if done.returncode != 0 else ""

    def rejection_of(self, **values):
        """Returns the error message of an upgrade that must fail."""
        done = self.deploy(check=False, **values)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        return done.stderr

    def diagnosis(self):
        logs = self.kubectl("logs", "--selector=app.kubernetes.io/name=martlet", "--prefix", "--tail=20", check=False)
        return self.kubectl("get", "pods,events").stdout + logs.stdout + logs.stderr

    def wait_until_ready(self, count=3, name="martlet"):
        arguments = f"statefulset/{name}", f"--for=jsonpath={{.status.readyReplicas}}={count}", "--timeout=280s"
        if self.kubectl("wait", *arguments, check=False).returncode != 0:
            self.fail(f"The pods did not become ready:\n{self.diagnosis()}")

    def wait_for(self, condition, what):
        def is_true():
            # The pause keeps the repeated commands from slowing down the pods.
            return condition() or time.sleep(1)

        return eventually(is_true, lambda: f"{what}:\n{self.diagnosis()}", TIMEOUT)

    def tool(self, *arguments, **options):
        return self.kubectl("exec", "martlet-0", "--", "martlet", *arguments, **options)

    def create_tls_secret(self, certificates):
        """Issues a new certificate, and creates or updates the secret `tls`."""
        names = "martlet", "martlet-connect", "*.martlet-headless"
        hosts = [f"DNS:{name}.{self.namespace}.svc.cluster.local" for name in names]
        certificates.make("node", names=",".join([*hosts, f"IP:{NODE_ADDRESS}"]))
        files = {"tls.crt": "node.crt", "tls.key": "node.key", "ca.crt": "ca.pem"}
        sources = [f"--from-file={key}={certificates.path(name)}" for key, name in files.items()]
        secret = self.kubectl("create", "secret", "generic", "tls", *sources, "--dry-run=client", "--output=json")
        self.kubectl("apply", "--filename=-", input=secret.stdout)

    def restart_counts(self):
        return [pod["status"]["containerStatuses"][0]["restartCount"] for pod in self.items("pods")]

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


class Load(contextlib.AbstractContextManager):
    """Writes to all partitions of the topics `t` and `backlog` with acks=all, until the context ends.

    The producer of `t` is idempotent and retries. The producer of `backlog` does not retry, so `probe_errors` also has
    the errors that last only for a moment.
    """

    def __init__(self, client):
        self.producer = Producer(client | {"enable.idempotence": True})
        self.probe = Producer(client | {"acks": "all", "retries": 0})
        self.values, self.errors, self.probe_errors, self.newest_acknowledged = [], [], set(), [-1, -1, -1]
        self.has_ended = threading.Event()
        self.thread = threading.Thread(target=self.write)
        self.thread.start()

    def write(self):
        while not self.has_ended.wait(0.1):
            self.producer.produce("t", str(len(self.values)), partition=len(self.values) % 3, on_delivery=self.record)
            self.values.append(str(len(self.values)))
            self.probe.produce(
                "backlog", "", on_delivery=lambda error, _: error and self.probe_errors.add(error.name())
            )
            self.producer.poll(0)
            self.probe.poll(0)

    def record(self, error, message):
        if error:
            self.errors.append(error)
        else:
            self.newest_acknowledged[message.partition()] = int(message.value())

    def wait_for_writes(self):
        """Waits until every partition of `t` has acknowledged a record that was sent after this call."""
        first = len(self.values) + 1
        eventually(lambda: min(self.newest_acknowledged) >= first, "writes to all partitions", TIMEOUT)

    def __exit__(self, error_type, *_):
        self.has_ended.set()
        self.thread.join()
        if not error_type:
            assert (self.producer.flush(TIMEOUT), self.errors) == (0, []), self.errors
