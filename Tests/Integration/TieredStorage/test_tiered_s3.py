"""Tiered storage on SeaweedFS, behind a proxy that injects faults: crashes, outages and wrong settings."""

import json
import os
import pathlib
import threading
import time
from unittest import mock

import yaml

from support.cluster import PORT_BASE, ROOT, run
from support.connect.databases import eventually
from support.monitoring.metrics_page import parse, select
from support.storage import store_rules
from support.storage.object_store import (
    ACCESS_KEY,
    BUCKET,
    CREDENTIALS,
    SECRET_KEY,
    Endpoint,
    SeaweedFS,
    needs_seaweedfs,
)
from support.storage.tiering import (
    RECORD_SIZE,
    TIERED_TOPIC,
    TIMEOUT,
    TieredCluster,
    TieredTestCase,
    aiven_settings,
    encryption_settings,
    local_segments,
    new_producer,
    send,
    value,
)


@needs_seaweedfs
class OnSeaweedFS(TieredTestCase):
    @classmethod
    def setUpClass(cls):
        cls.store = SeaweedFS(PORT_BASE + 50)
        cls.addClassCleanup(cls.store.stop)
        cls.store.wait_until_ready()

    def setUp(self):
        self.proxy = Endpoint(self.store.forward)
        self.addCleanup(self.proxy.stop)
        self.enterContext(mock.patch.dict(os.environ, CREDENTIALS))

    def url(self, prefix, bucket=BUCKET):
        return f"s3://{bucket}/{prefix}?endpoint={self.proxy.url}&path-style=true"

    def start(self, nodes, url):
        self.cluster = self.enterContext(TieredCluster(nodes, url))
        self.nodes = self.cluster.nodes
        return self.cluster

    def kill_leader_during_upload(self, producer, numbers, suffix):
        """Produces, and kills the leader after the store has accepted an object but before the leader knows that."""
        is_stored, is_killed = threading.Event(), threading.Event()

        def withhold_response(request):
            response = self.store.forward(request)
            if request.command == "PUT" and request.path.endswith(suffix) and not is_killed.is_set():
                is_stored.set()
                is_killed.wait(TIMEOUT)
                return None
            return response

        self.proxy.respond = withhold_response
        send(producer, "orders", numbers)
        self.assertTrue(is_stored.wait(TIMEOUT), f"no upload of a {suffix} object")
        leader = self.nodes[self.cluster.leader("orders", 0)]
        leader.kill()
        is_killed.set()
        return leader

    def test_no_record_is_lost_if_leaders_are_killed_at_each_step_of_an_upload(self):
        self.start(3, self.url("crashes")).start(TIMEOUT).create_tiered_topic("orders", 30)
        producer, count = new_producer(self.cluster.client), 30
        for suffix in ".log", ".indexes", ".rsm-manifest":
            killed = self.kill_leader_during_upload(producer, range(count, count + 30), suffix)
            # The new leader tiers records that the killed broker has never received.
            send(producer, "orders", range(count + 30, count + 90))
            count += 90
            self.cluster.wait_until_tiered("orders", nodes=[each for each in self.nodes.values() if each is not killed])
            killed.start()
            killed.wait_ready(TIMEOUT)
            eventually(
                lambda: not self.cluster.tool("topics", "--describe", "--under-replicated-partitions").stdout,
                "the restarted broker to catch up",
            )
        self.cluster.kill_and_restart(TIMEOUT)
        self.assert_reads("orders", range(count))
        self.assertIn("remote segments are intact", self.cluster.bucket_tool("verify", "--topic", "orders").stdout)

        # The objects of the interrupted uploads do not leak.
        self.cluster.tool("topics", "--delete", "--topic", "orders")
        self.cluster.tool("topics", "--purge", "--topic", "orders")
        eventually(
            lambda: self.store.keys("crashes") == ["crashes/martlet-cluster-id"],
            lambda: f"the deletion of {self.store.keys('crashes')}",
        )

    def test_a_broker_warns_only_if_the_store_ignores_conditional_writes_and_still_uploads(self):
        def accept_every_write(request):
            response = self.store.forward(request)
            return (200, {"ETag": '"0"'}, b"") if response[0] == 412 else response

        stores = {"honored": self.store.forward, "ignored": accept_every_write}
        stores["unimplemented"] = store_rules.without_header("if-none-match", self.store.forward)
        for prefix, respond in stores.items():
            self.proxy.respond = respond
            with TieredCluster(1, self.url(prefix)) as self.cluster:
                self.cluster.start(TIMEOUT).create_topic("orders", **TIERED_TOPIC)
                self.cluster.fill("orders", range(30))
                self.cluster.wait_until_tiered("orders")
                self.assert_reads("orders", range(30))
                (node,) = self.cluster.nodes.values()
                self.assertEqual("conditionalWritesIgnored" in pathlib.Path(node.log).read_text(), prefix != "honored")

    def test_the_sweep_does_not_delete_the_objects_of_an_upload_in_progress(self):
        is_swept = threading.Event()

        def delay_manifest(request):
            if request.command == "PUT" and request.path.endswith(".rsm-manifest"):
                is_swept.wait(TIMEOUT)
            return self.store.forward(request)

        self.proxy.respond = delay_manifest
        self.start(1, self.url("swept")).start(TIMEOUT).create_topic("orders", **TIERED_TOPIC)
        self.cluster.fill("orders", range(30))
        eventually(lambda: any(key.endswith(".indexes") for key in self.store.keys("swept")), "a partial upload")
        self.assertEqual(self.cluster.bucket_tool("sweep", "--delete").stdout, "There are no orphaned objects.\n")
        is_swept.set()
        self.cluster.wait_until_tiered("orders")
        self.assert_reads("orders", range(30))

    def test_a_broker_loads_libcurl_and_contacts_the_store_only_after_a_topic_is_tiered(self):
        self.start(1, self.url("unused")).start(TIMEOUT).create_topic("plain", segment_bytes=1 << 20)
        self.cluster.fill("plain", range(30))
        maps = pathlib.Path(f"/proc/{self.nodes[1].process.pid}/maps")
        self.assertNotIn("libcurl", maps.read_text())
        self.assertEqual(self.store.keys("unused"), [])
        self.cluster.create_tiered_topic("orders", 30)
        self.assertIn("libcurl", maps.read_text())

    def test_the_downloads_stay_close_to_the_delivered_bytes_and_grow_to_large_requests(self):
        def downloads():
            """Returns the byte ranges that the broker has requested from the segment since its upload."""
            requests = self.proxy.requests[upload_requests:]
            reads = [each for each in requests if each.command == "GET" and each.path.endswith(".log")]
            bounds = (each.headers["Range"].removeprefix("bytes=").split("-") for each in reads)
            # The search for truncated objects reads only the last byte.
            return sorted((int(first), int(last) + 1) for first, last in bounds if first != last)

        initial, group = 1 << 20, 8 << 20
        self.start(1, self.url("ahead")).start(TIMEOUT).create_tiered_topic("orders", 2700, segment_bytes=100 << 20)
        upload_requests = len(self.proxy.requests)
        delivered = 0
        while delivered < 4 << 20:
            offset = delivered // RECORD_SIZE
            delivered += len(eventually(lambda at=offset: self.cluster.fetch("orders", at)[0]["Records"], "records"))
            self.assertLessEqual(downloads()[-1][1], 1.3 * delivered + initial)

        # The requests grow with the bytes that the consumer has read, and no byte is downloaded twice.
        self.assert_reads("orders", range(2700))
        starts, ends = zip(*downloads(), strict=True)
        self.assertEqual(starts[1:], ends[:-1])
        self.assertIn((11 * group, 12 * group), downloads())

    def test_a_backup_waits_for_remote_records_without_a_warning(self):
        def delay_reads(request):
            time.sleep(0.1 if request.command == "GET" else 0)
            return self.store.forward(request)

        self.start(1, self.url("backed-up")).start(TIMEOUT).create_tiered_topic("orders", 30)
        self.proxy.respond = delay_reads
        options = ["--bootstrap-server", self.cluster.bootstrap, "--to", f"file://{self.new_bucket()}", "--once"]
        done = run("backup", "run", *options, timeout=TIMEOUT)
        self.assertNotIn("backupDelayed", done.stdout + done.stderr)

    def test_bytes_that_were_corrupted_during_read_ahead_are_downloaded_again(self):
        corrupted = []

        def corrupt_large_response(request):
            status, headers, body = self.store.forward(request)
            if request.command == "GET" and len(body) == 1 << 20 and not corrupted:
                corrupted.append(request)
                body = body[: 1 << 19] + b"corrupt" + body[(1 << 19) + 7 :]
            return status, headers, body

        self.start(1, self.url("repeated")).start(TIMEOUT).create_tiered_topic("orders", 700, segment_bytes=25 << 20)
        self.proxy.respond = corrupt_large_response
        self.assert_reads("orders", range(700))
        self.assertTrue(corrupted)

    def check_failing_store(self, cause):
        """Checks that producers and local reads continue, and that the broker keeps what it cannot upload."""
        self.cluster.fill("orders", range(100, 160))
        self.assert_doctor_reports("remote-upload", cause)
        self.assert_fetch_fails_retriably("orders", 0)
        self.assertIn(value(78), self.cluster.fetch("orders", 78)[0]["Records"])
        self.assertEqual(local_segments(self.nodes[1], "orders"), [78, 104, 130, 156])

    def check_recovery(self):
        self.cluster.wait_until_tiered("orders")
        self.assert_reads("orders", range(160))
        eventually(lambda: not self.cluster.findings("remote-upload"), "doctor to report no failed uploads")

    def test_an_outage_of_the_store_stops_neither_producers_nor_local_reads(self):
        self.start(1, self.url("outage")).start(TIMEOUT).create_tiered_topic("orders")
        self.proxy.respond = lambda request: None
        self.check_failing_store("unavailable")
        self.assertEqual(self.cluster.remote_log("orders")["uploadLagSegments"], 3)
        errors = self.cluster.remote_log("orders")["errors"]
        self.assertIn(("upload", "unavailable"), [(error["operation"], error["cause"]) for error in errors])
        explained = self.cluster.tool("explain", "topic", "orders", check=False)
        self.assertIn("[remote-upload]", explained.stdout)
        self.assertNotEqual(explained.returncode, 0)
        self.proxy.respond = self.store.forward
        self.check_recovery()

    def test_every_retry_names_an_endpoint_whose_host_cannot_be_resolved(self):
        self.enterContext(mock.patch.dict(os.environ, no_proxy="*"))
        url = f"s3://{BUCKET}/unresolved?endpoint=http://s3.invalid&path-style=true"
        self.start(1, url).start(TIMEOUT).create_topic("orders", **TIERED_TOPIC)
        self.cluster.fill("orders", range(30))
        errors = "kafka_server_brokertopicmetrics_remotecopyerrors_total"
        eventually(lambda: sum(select(parse(self.nodes[1].metrics()), errors)) >= 3, "three failed uploads")
        self.assertIn("Could not resolve host", self.cluster.remote_log("orders")["errors"][0]["message"])

    def restart(self, url, secret_key=SECRET_KEY):
        node = self.nodes[1]
        node.terminate()
        node.prefix = ["env", f"AWS_SECRET_ACCESS_KEY={secret_key}"]
        node.write_config(remote_log_storage_url=url)
        node.start()
        node.wait_ready(TIMEOUT)

    def test_wrong_credentials_stop_neither_producers_nor_local_reads(self):
        self.start(1, self.url("denied")).start(TIMEOUT).create_tiered_topic("orders")
        self.restart(self.url("denied"), secret_key="wrong-secret")
        self.check_failing_store("credentials")
        self.assertNotIn("wrong-secret", self.nodes[1].tail(10_000) + self.cluster.tool("doctor", check=False).stdout)
        self.restart(self.url("denied"))
        self.check_recovery()

    def test_a_missing_bucket_stops_neither_producers_nor_local_reads(self):
        self.start(1, self.url("moved")).start(TIMEOUT).create_tiered_topic("orders")
        self.restart(self.url("moved", bucket="misspelled"))
        self.check_failing_store("bucket .*does not exist")
        self.restart(self.url("moved"))
        self.check_recovery()

    def test_the_compose_file_for_tiered_storage_configures_a_working_broker(self):
        with open(os.path.join(ROOT, "docker", "compose.tiered.yaml")) as file:
            variables = yaml.safe_load(file)["services"]["kafka-1"]["environment"]
        with open(os.path.join(ROOT, "docker", "s3-users.json")) as file:
            (credentials,) = json.load(file)["identities"][0]["credentials"]
        self.assertEqual([variables[name] for name in CREDENTIALS], list(credentials.values()))
        settings = {name[6:].lower(): each for name, each in variables.items() if name.startswith("KAFKA_")}
        url = settings.pop("remote_log_storage_url").replace("s3://tiered/", f"s3://{BUCKET}/")
        self.cluster = self.enterContext(
            TieredCluster(1, url.replace("http://s3:8333", f"http://127.0.0.1:{self.store.port}"), **settings)
        )
        self.cluster.start(TIMEOUT).create_tiered_topic("orders", 30)
        self.assert_reads("orders", range(30))

    def test_aivens_settings_select_the_bucket_the_compression_and_the_encryption(self):
        keys = self.new_bucket()
        settings = {
            **aiven_settings(),
            **encryption_settings(keys),
            "rsm.config.key.prefix": "aiven/",
            "rsm.config.storage.backend.class": "io.aiven.kafka.tieredstorage.storage.s3.S3Storage",
            "rsm.config.storage.s3.bucket.name": BUCKET,
            "rsm.config.storage.s3.region": "us-east-1",
            "rsm.config.storage.s3.endpoint.url": self.proxy.url,
            "rsm.config.storage.s3.path.style.access.enabled": "true",
            "rsm.config.storage.aws.access.key.id": ACCESS_KEY,
            "rsm.config.storage.aws.secret.access.key": SECRET_KEY,
        }
        os.environ["AWS_SECRET_ACCESS_KEY"] = "the settings take precedence"
        self.cluster = self.enterContext(TieredCluster(1, None, **settings))
        self.cluster.start(TIMEOUT).create_tiered_topic("orders")
        logs = [content for key, content in self.store.objects("aiven").items() if key.endswith(".log")]
        self.assertEqual(len(logs), 3)
        self.assertLess(len(logs[0]), 700_000)
        self.assertNotIn(value(0)[:100], logs[0])
        self.assert_reads("orders", range(100))
        self.cluster.bucket_tool("verify", "--topic", "orders")

        # The broker cannot decrypt the objects after their key pair has been removed from its settings.
        node = self.cluster.nodes[1]
        node.terminate()
        node.properties = {key: each for key, each in node.properties.items() if ".encryption." not in key}
        node.write_config(**encryption_settings(keys, pair="other"))
        node.start()
        node.wait_ready(TIMEOUT)
        self.assert_fetch_fails_retriably("orders", 0)
        self.assert_doctor_reports("remote-read", "encryption key")
