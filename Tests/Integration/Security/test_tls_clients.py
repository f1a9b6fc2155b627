"""Tests third-party clients over TLS, with and without client certificates."""

import subprocess
import unittest

from support import JAVA_PROGRAMS
from support.clients import java_client
from support.cluster import Cluster, run
from support.security.certificates import encrypt

# The total size exceeds the socket buffers.
SIZE, COUNT = 300_000, 40


class TlsClients(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1)
        cls.addClassCleanup(cls.cluster.stop)
        cls.certificates = encrypt(cls.cluster)
        cls.certificates.make("ann")
        cls.cluster.start()

    def topic(self, suffix=""):
        name = self.id().split(".")[-1] + suffix
        run(
            "topics",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--command-config",
            self.certificates.properties("admin"),
            "--create",
            "--topic",
            name,
        )
        return name

    def test_librdkafka_produces_and_consumes_over_mutual_tls(self):
        from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

        topic = self.topic()
        settings = {"bootstrap.servers": self.cluster.bootstrap, **self.certificates.librdkafka("ann")}
        producer = Producer(settings)
        failures = []
        for number in range(COUNT):
            producer.produce(
                topic,
                bytes([number]) * SIZE,
                partition=0,
                on_delivery=lambda error, _: error and failures.append(error),
            )
            producer.poll(0)
        self.assertEqual((producer.flush(30), failures), (0, []))
        consumer = Consumer({**settings, "group.id": "g", "fetch.message.max.bytes": 20_000_000})
        self.addCleanup(consumer.close)
        consumer.assign([TopicPartition(topic, 0, 0)])
        read = []
        while len(read) < COUNT:
            (message,) = consumer.consume(1, 20) or self.fail(f"{len(read)} records")
            self.assertIsNone(message.error())
            read.append(message.value())
        self.assertEqual(read, [bytes([number]) * SIZE for number in range(COUNT)])

        # The broker rejects a client without a certificate, and the client reports an error.
        errors = []
        nobody = Producer(
            {"bootstrap.servers": self.cluster.bootstrap, **self.certificates.librdkafka(), "error_cb": errors.append}
        )
        for _ in range(40):
            nobody.poll(0.25)
            if errors:
                break
        self.assertIn(errors[0].code(), (KafkaError._SSL, KafkaError._TRANSPORT, KafkaError._ALL_BROKERS_DOWN))

    def test_kafka_python_produces_and_consumes_over_mutual_tls(self):
        from kafka import KafkaConsumer, KafkaProducer

        topic = self.topic()
        settings = {
            "bootstrap_servers": self.cluster.bootstrap,
            "security_protocol": "SSL",
            "ssl_cafile": self.certificates.authority,
            "ssl_certfile": self.certificates.path("ann.crt"),
            "ssl_keyfile": self.certificates.path("ann.key"),
        }
        producer = KafkaProducer(**settings)
        self.addCleanup(producer.close)
        for number in range(COUNT):
            producer.send(topic, bytes([number]) * SIZE).get(20)
        consumer = KafkaConsumer(topic, auto_offset_reset="earliest", consumer_timeout_ms=20_000, **settings)
        self.addCleanup(consumer.close)
        read = [message.value for _, message in zip(range(COUNT), consumer)]
        self.assertEqual(read, [bytes([number]) * SIZE for number in range(COUNT)])

    def test_java_client_produces_and_consumes_over_mutual_tls(self):
        reason = java_client.missing_prerequisite()
        if reason:
            self.skipTest(reason)

        def run_java(properties, topic):
            done = subprocess.run(
                [*java_client.command(JAVA_PROGRAMS, "Encrypted"), properties, self.cluster.bootstrap, topic],
                capture_output=True,
                text=True,
                timeout=120,
            )
            self.assertEqual(done.returncode, 0, done.stderr[-3000:])
            return done.stdout

        keys, trusted = self.certificates.stores("ann")
        stores = {"ssl_truststore_type": "JKS", "ssl_truststore_location": trusted, "ssl_truststore_password": "secret"}
        # Test PKCS12 and JKS stores first, then PEM files.
        ann = self.certificates.properties(
            "ann",
            ssl_keystore_type="PKCS12",
            ssl_keystore_location=keys,
            ssl_keystore_password="secret",
            ssl_key_password="secret",
            **stores,
        )
        self.assertEqual(run_java(ann, self.topic("-stores")).strip(), f"read {COUNT}")
        for versions in ("TLSv1.2", "TLSv1.3"):
            pem = self.certificates.properties("ann", ssl_enabled_protocols=versions, ssl_protocol=versions)
            self.assertEqual(run_java(pem, self.topic(f"-{versions}")).strip(), f"read {COUNT}")
        self.assertTrue(run_java(self.certificates.properties(**stores), self.topic("-nobody")).startswith("refused"))
