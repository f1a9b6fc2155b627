"""Installs and upgrades the Helm chart on a real kubelet, and uses the cluster through its Services."""

import base64
import json
import os
import pathlib
import re
import socket
import ssl
import subprocess
import tempfile
import time
import unittest
import urllib.error
import urllib.request

import yaml
from confluent_kafka import KafkaException, Producer
from confluent_kafka.admin import AdminClient, ConfigResource

from release import Load, Release
from single_node import NODE_ADDRESS, TIMEOUT, ZONE, SingleNodeCluster, run, shell
from support import ROOT
from support.connect.databases import eventually
from support.pages import blocks, play
from support.security.certificates import Certificates
from support.storage.object_store import BUCKET, CREDENTIALS, SeaweedFS

ONE_NODE = {"replicas": 1, "controllers": {"replicas": 1}}
SECURE = {"tls": {"enabled": True, "secretName": "tls"}, "sasl": {"enabled": True, "secretName": "users"}}


def setUpModule():
    unittest.enterModuleContext(SingleNodeCluster()).start(os.environ["MARTLET_IMAGE_ARCHIVE"])


def documented_yaml(heading):
    """Returns the YAML blocks in a section of docs/kubernetes.md."""
    section = pathlib.Path(ROOT, "docs", "kubernetes.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(r"(?s)```yaml\n(.*?)```", section)


class Chart(Release):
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
        self.assertEqual(self.restart_counts(), [0, 0, 0])

    def test_a_cluster_with_tls_and_sasl_serves_only_authenticated_clients_inside_and_outside(self):
        certificates = Certificates(self.enterContext(tempfile.TemporaryDirectory()))
        self.create_tls_secret(certificates)
        self.kubectl("create", "secret", "generic", "users", "--from-literal=node=one", "--from-literal=admin=two")
        addresses = [f"{NODE_ADDRESS}:{30001 + broker}" for broker in range(3)]
        self.deploy(
            **SECURE,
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

    def test_a_pod_serves_a_renewed_certificate_without_a_restart(self):
        certificates = Certificates(self.enterContext(tempfile.TemporaryDirectory()))
        self.create_tls_secret(certificates)
        self.deploy(**ONE_NODE, tls=SECURE["tls"], console={"expose": True}, schemaRegistry={"enabled": True})
        self.wait_until_ready(1)
        pods = self.pod_ids()
        self.client |= certificates.librdkafka()
        self.create_topic(replicas=1)
        self.create_tls_secret(certificates)
        renewed = pathlib.Path(certificates.path("node.crt")).read_text()
        host = f"martlet-0.martlet-headless.{self.namespace}.svc.cluster.local"
        for port in 9092, 9093, 9094, 9644, 8081:
            self.wait_for(lambda: ssl.get_server_certificate((host, port)) == renewed, f"the certificate on {port}")
        self.produce("abc")
        self.assertEqual((self.pod_ids(), self.restart_counts()), (pods, [0]))

    def test_a_larger_volume_size_is_rejected_with_commands_after_which_the_upgrade_succeeds(self):
        self.deploy(**ONE_NODE, storage={"size": "1Gi"})
        self.wait_until_ready(1)
        self.create_topic(replicas=1)
        self.produce("abc")
        pods = self.pod_ids()
        self.deploy(**ONE_NODE, storage={"size": "1024Mi"})
        self.assertIn("cannot shrink", self.rejection_of(**ONE_NODE, storage={"size": "0.5Gi"}))
        for storage in {"className": "ssd"}, {"persistent": False}:
            self.assertIn("Restore their values", self.rejection_of(**ONE_NODE, storage={"size": "1Gi"} | storage))
        self.assertIn("cannot change after installation", self.rejection_of(storage={"size": "1Gi"}))

        larger = ONE_NODE | {"storage": {"size": "2Gi"}}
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
        self.deploy(**ONE_NODE)
        self.wait_until_ready(1)
        self.assertIn("<title>", self.kubectl("exec", "martlet-0", "--", "curl", "-fsS", "localhost:9644/").stdout)
        [pod] = self.items("pods")
        with self.assertRaises(ConnectionRefusedError):
            socket.create_connection((pod["status"]["podIP"], 9644), timeout=30)

    def test_helm_template_cannot_change_the_quorum_or_the_volumes(self):
        self.assertEqual(self.apply_template(**ONE_NODE), "")
        self.wait_until_ready(1)
        self.create_topic(replicas=1)
        self.produce("abc")
        for storage in {"size": "60Gi"}, {"className": "ssd"}:
            self.assertIn("Forbidden", self.apply_template(**ONE_NODE, storage=storage))

        def refuses(pod):
            return "cannot change after installation" in self.kubectl("logs", pod, check=False).stdout

        # kubectl applies the StatefulSet despite the error. The two new pods would be a majority of the new voters.
        self.assertIn("immutable", self.apply_template())
        self.wait_for(lambda: refuses("martlet-1") and refuses("martlet-2"), "the refusal of the new pods")
        # Without the ConfigMap of the installation, only the volume has the installed values.
        self.kubectl("delete", "statefulset/martlet", "configmap/martlet-identity", "--cascade=foreground")
        self.assertEqual(self.apply_template(**ONE_NODE | {"controllers": {"replicas": 1, "dedicated": True}}), "")
        self.wait_for(lambda: refuses("martlet-0"), "the refusal of the pod with the old volume")
        self.kubectl("delete", "statefulset/martlet-controller", "configmap/martlet-identity")
        self.assertEqual(self.apply_template(**ONE_NODE), "")
        self.wait_until_ready(1)
        self.assert_consumes("abc")

    def wait_for_job(self, condition):
        """Waits until the release's only Job has a condition, and returns its output."""

        def finished_job():
            jobs = self.items("jobs")
            conditions = [each["type"] for job in jobs for each in job["status"].get("conditions", [])]
            return len(jobs) == 1 and condition in conditions and jobs[0]["metadata"]["name"]

        return self.kubectl("logs", f"job/{self.wait_for(finished_job, f'a Job that is {condition}')}").stdout

    def test_a_job_applies_the_declared_resources_and_fails_for_a_change_without_consent(self):
        def deploy(partitions, *arguments):
            topic = {"apiVersion": "kafka.strimzi.io/v1", "kind": "KafkaTopic", "metadata": {"name": "t"}}
            files = {"topic": json.dumps(topic | {"spec": {"partitions": partitions}})}
            self.deploy(**ONE_NODE, apply={"files": files, "arguments": arguments, "backoffLimit": 0})

        deploy(1)
        self.assertIn("applied: create topic t", self.wait_for_job("Complete"))
        pod = self.kubectl("get", "pod/martlet-0", "--output=jsonpath={.metadata.uid}").stdout
        deploy(2)
        self.assertIn("needs consent", self.wait_for_job("Failed"))
        deploy(2, "--yes")
        self.assertIn("partitions 1 -> 2", self.wait_for_job("Complete"))
        self.assertIn(pod, self.pod_ids())

    def test_connect_workers_run_a_connector_as_their_declared_user_and_appear_in_the_console(self):
        certificates = Certificates(self.enterContext(tempfile.TemporaryDirectory()))
        self.create_tls_secret(certificates)
        passwords = [f"--from-literal={user}={user}-secret" for user in ("node", "admin", "connect")]
        self.kubectl("create", "secret", "generic", "users", *passwords)
        values, user = documented_yaml("Run Connect workers")
        small = {"resources": {"requests": {"cpu": "10m"}}}
        self.deploy(
            **ONE_NODE,
            **SECURE,
            connect=yaml.safe_load(values)["connect"] | small,
            apply={"files": {"connect": user.replace("martlet-users", "users")}, "secretNames": ["users"]},
            backup={"url": "file:///var/lib/kafka/data/backup"} | small,
        )
        self.wait_until_ready(2, "martlet-connect")
        opener = urllib.request.build_opener(
            urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=certificates.authority)),
            urllib.request.HTTPCookieProcessor(),
        )

        def call(url, body=None, **headers):
            data = body and json.dumps(body).encode()
            request = urllib.request.Request(url, data, headers | {"Content-Type": "application/json"})
            with opener.open(request, timeout=TIMEOUT) as response:
                return json.load(response)

        login = "Basic " + base64.b64encode(b"admin:admin-secret").decode()
        config = {"connector.class": "DatagenConnector", "quickstart": "users", "kafka.topic": "ingest-users"}
        # One of the two workers must forward the request to the other worker.
        for worker in "01":
            url = (
                f"https://martlet-connect-{worker}.martlet-headless.{self.namespace}.svc.cluster.local:8083/connectors"
            )
            with self.assertRaisesRegex(urllib.error.HTTPError, "401"):
                call(url)
            call(url, {"name": f"users-{worker}", "config": config}, Authorization=login)
            # The PodMonitor uses neither TLS nor a password.
            metrics = url.replace("https:", "http:").replace("8083/connectors", "9404/metrics")
            with urllib.request.urlopen(metrics, timeout=TIMEOUT) as response:
                self.assertIn(b"kafka_connect_connect_worker_metrics_connector_count", response.read())
        client = "--bootstrap-server", f"{self.service}:9092", "--command-config", "/mnt/runtime/client.properties"
        self.tool("console-consumer", *client, "--topic", "ingest-users", "--from-beginning", "--max-messages", "1")
        self.assertEqual(self.kubectl("exec", "martlet-connect-0", "--", "ls", "/mnt/sasl").stdout, "admin\nconnect\n")

        api = f"https://{self.service}:9644/api"
        token = {"X-CSRF-Token": call(f"{api}/session")["csrfToken"]}
        call(f"{api}/login", {"username": "admin", "password": "admin-secret"}, **token)
        self.assertIn("users-1", json.dumps(call(f"{api}/connectors")))
        self.wait_for(lambda: "restorePointWritten" in self.kubectl("logs", "martlet-backup-0").stdout, "a backup")
        self.assertIsInstance(call(f"{api}/backup")["backup"]["ageMs"], int)


class Evictions(Release):
    """The followers of the topic `backlog` are throttled, so a pod that was away needs time to catch up."""

    def setUp(self):
        super().setUp()
        self.addCleanup(run, "kubectl", "uncordon", "node")
        self.deploy()
        self.wait_until_ready()
        self.create_topic()
        self.tool("topics", "--create", "--topic", "backlog", "--config", "follower.replication.throttled.replicas=*")

    def throttle(self, rate, brokers="012"):
        for broker in brokers:
            self.tool(
                "configs", "--alter", "--broker", broker, "--add-config", f"follower.replication.throttled.rate={rate}"
            )

    def write_backlog(self, megabytes):
        producer, results = Producer(self.client | {"enable.idempotence": True}), []
        for _ in range(10 * megabytes):
            producer.produce("backlog", bytes(100_000), on_delivery=lambda error, _: results.append(error))
        producer.flush(TIMEOUT)
        self.assertEqual(results, [None] * 10 * megabytes)

    def evict(self, pod):
        """Returns whether the disruption budget has allowed the eviction. `kubectl drain` sends the same request."""
        eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}})
        path = f"/api/v1/namespaces/{self.namespace}/pods/{pod}/eviction"
        done = run("kubectl", "create", "--raw", path, "--filename=-", input=eviction, check=False)
        self.assertTrue(done.returncode == 0 or "disruption budget" in done.stderr, done.stderr)
        return done.returncode == 0

    def pod(self, name):
        return json.loads(self.kubectl("get", "pod", name, "--output=json", check=False).stdout or "{}")

    def wait_for_healthy_pods(self, count):
        self.wait_for(lambda: self.items("pdb")[0]["status"]["currentHealthy"] == count, f"{count} healthy pods")

    def drain(self, pods, while_away):
        """Evicts each pod as soon as the budget allows it, and keeps it unscheduled while `while_away` runs."""
        remaining = list(pods)
        while remaining:
            run("kubectl", "cordon", "node")
            pod = self.wait_for(lambda: next(filter(self.evict, remaining), None), "an eviction")
            remaining.remove(pod)
            self.wait_for(lambda: self.pod(pod).get("status", {}).get("phase") == "Pending", f"the end of {pod}")
            while_away()
            run("kubectl", "uncordon", "node")
            self.wait_for(lambda: self.pod(pod)["spec"].get("nodeName"), f"a node for {pod}")

    def test_the_eviction_of_all_pods_never_stops_writes(self):
        self.throttle(200_000)
        with Load(self.client) as load:

            def while_away():
                load.wait_for_writes()
                self.write_backlog(megabytes=4)

            self.drain(["martlet-0", "martlet-1", "martlet-2"], while_away)
            self.wait_until_ready()
        self.assertEqual([error for error in load.probe_errors if error.startswith("NOT_ENOUGH_REPLICAS")], [])
        self.assert_consumes(load.values)

    def lose_disk(self, pod):
        """Ends a pod, and removes the directory of its volume, so that the pod cannot start again."""
        volume = self.kubectl("get", "pvc", f"data-{pod}", "--output=jsonpath={.spec.volumeName}").stdout
        path = run("kubectl", "get", "pv", volume, "--output=jsonpath={.spec.local.path}").stdout
        os.rename(path, f"{path}-lost")
        self.kubectl("delete", "pod", pod, "--force")

    def replace_lost_pod(self, ordinal):
        """Runs the documented commands, and returns whether they have succeeded."""
        (script,) = blocks("docs/kubernetes.md")["Drain a node, or replace a lost pod"]
        script = script.replace("lost=2", f"lost={ordinal}").replace(
            "--namespace kafka", f"--namespace {self.namespace}"
        )
        return run("bash", "-c", script.replace(".kafka.svc", f".{self.namespace}.svc"), check=False).returncode == 0

    def test_a_lost_pod_protects_the_other_pods_from_eviction_only_until_it_is_replaced(self):
        def is_in_all_isrs(broker):
            topic = AdminClient(self.client).list_topics("t", timeout=TIMEOUT).topics["t"]
            return all(broker in partition.isrs for partition in topic.partitions.values())

        self.throttle(1000, brokers="1")
        with Load(self.client) as load:
            self.drain(["martlet-1"], lambda: self.write_backlog(megabytes=40))
            self.wait_for(lambda: is_in_all_isrs(1), "broker 1 in the ISRs of t")
            self.wait_for_healthy_pods(2)
            self.lose_disk("martlet-2")
            self.wait_for_healthy_pods(1)
            # Broker 1 is not ready, but the writes to `t` depend on it.
            self.assertEqual([self.evict("martlet-0"), self.evict("martlet-1")], [False, False])
            self.wait_for(lambda: not is_in_all_isrs(2), "the removal of broker 2 from the ISRs")
            load.wait_for_writes()
            self.assertFalse(self.replace_lost_pod(2), "Only broker 0 has the whole backlog.")

            self.throttle(100_000_000, brokers="1")
            self.wait_for_healthy_pods(2)
            self.assertEqual([self.evict("martlet-0"), self.evict("martlet-1")], [False, False])
            self.assertFalse(self.replace_lost_pod(1), "Broker 1 is not the lost broker.")
            self.wait_for(lambda: self.replace_lost_pod(2), "the replacement of the lost pod")
            self.drain(["martlet-0", "martlet-1"], load.wait_for_writes)
            self.wait_until_ready()
        self.assert_consumes(load.values)


class ProductionPage(unittest.TestCase):
    def define_monitoring_resources(self):
        """Lets the API server store the resources of the Prometheus Operator, which does not run."""
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        for kind in "PodMonitor", "PrometheusRule":
            definition = {
                "apiVersion": "apiextensions.k8s.io/v1",
                "kind": "CustomResourceDefinition",
                "metadata": {"name": f"{kind.lower()}s.monitoring.coreos.com"},
                "spec": {
                    "group": "monitoring.coreos.com",
                    "scope": "Namespaced",
                    "names": {"kind": kind, "plural": f"{kind.lower()}s"},
                    "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
                },
            }
            run("kubectl", "apply", "--filename=-", input=json.dumps(definition))
        run("kubectl", "wait", "--for=condition=Established", "crd", "--all")

    def test_the_page_installs_upgrades_and_restores_a_secure_cluster(self):
        self.define_monitoring_resources()
        self.addCleanup(run, "kubectl", "delete", "namespace", "kafka", "--wait=false")
        image = "docker.io/library/martlet-test"
        for tag in "old", "new":
            run("ctr", "-n", "k8s.io", "images", "tag", "--force", f"{image}:latest", f"{image}:{tag}")
        store = SeaweedFS(8333, arguments=["-ip.bind=0.0.0.0"])
        self.addCleanup(store.stop)
        store.wait_until_ready()
        endpoint = f"?endpoint=http://{NODE_ADDRESS}:{store.port}&path-style=true"
        variables = {"checkout": ROOT, "image": image, "tag": "old", "new_tag": "new", **CREDENTIALS}
        variables |= {f"{name}_url": f"s3://{BUCKET}/{name}{endpoint}" for name in ("backup", "restored_backup")}
        page = play("docs/operations/production-kubernetes.md")
        # The small requests let the six brokers of the two releases fit on a machine with two processors.
        script = "\n".join(block.script for block in page).replace(
            "--values", "--set resources.requests.cpu=10m --values"
        )
        directory = self.enterContext(tempfile.TemporaryDirectory())
        # The output goes to a file, because the page's background commands would keep a pipe open after a failure.
        with open(os.path.join(directory, "output"), "w+") as file:
            done = subprocess.run(
                ["bash", "-euxo", "pipefail", "-c", f"trap 'touch upgraded' EXIT\n{script}"],
                env=os.environ | variables,
                cwd=directory,
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=file,
                timeout=6 * TIMEOUT,
            )
        output = pathlib.Path(directory, "output").read_text()
        self.assertEqual(done.returncode, 0, output[-20_000:])
        for line in sum((block.output for block in page), []):
            self.assertIn(line, output.splitlines())

        def get(*arguments):
            return run("kubectl", "--namespace", "kafka", "get", *arguments).stdout.split()

        brokers = "pods", "--selector=app.kubernetes.io/component=broker"
        self.assertEqual(get(*brokers, "--output=jsonpath={.items[*].spec.containers[0].image}"), [f"{image}:new"] * 6)
        self.assertNotIn("restore", get(*brokers, "--output=jsonpath={.items[*].spec.initContainers[*].name}"))
        self.assertEqual(len(get("podmonitors,prometheusrules", "--output=name")), 4)
