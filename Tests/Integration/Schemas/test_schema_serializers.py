"""Tests confluent-kafka's registry client and serializers, and the broker's validation of their schema IDs."""

import json
import unittest

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from kafka import KafkaProducer

from support.cluster import Cluster, run
from support.schemas.schema_registry import FAST_GROUPS, LIMIT, Registry, record_schema

STRATEGY = "io.confluent.kafka.serializers.subject."


def protobuf_user_class():
    """Returns the class of a Protobuf message whose .proto file imports another file."""
    pool, kinds = descriptor_pool.DescriptorPool(), descriptor_pb2.FieldDescriptorProto
    address = descriptor_pb2.FileDescriptorProto(name="shop/address.proto", package="shop", syntax="proto3")
    address.message_type.add(name="Address").field.add(
        name="city", number=1, type=kinds.TYPE_STRING, label=kinds.LABEL_OPTIONAL
    )
    user = descriptor_pb2.FileDescriptorProto(
        name="user.proto", package="shop", syntax="proto3", dependency=[address.name]
    )
    user.message_type.add(name="User").field.add(
        name="home", number=1, type=kinds.TYPE_MESSAGE, type_name=".shop.Address", label=kinds.LABEL_OPTIONAL
    )
    for file in address, user:
        pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.User"))


class WithRegistry(unittest.TestCase):
    """A base class whose registry is a separate process, so that the broker must look up the schemas itself."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, **FAST_GROUPS)
        cls.addClassCleanup(cls.cluster.stop)
        cls.registry = Registry(cls.cluster.start()).start()
        cls.addClassCleanup(cls.registry.kill)

    def client(self):
        return SchemaRegistryClient({"url": self.registry.url})

    def produce(self, topic, *records, **settings):
        """Sends records in one batch, and returns the delivery error of each record."""
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "linger.ms": 10_000, **settings})
        producer.list_topics(topic, LIMIT)
        errors = []
        for record in records:
            producer.produce(topic, **record, on_delivery=lambda error, _: errors.append(error and error.code()))
        self.assertEqual(producer.flush(LIMIT), 0)
        return errors


class Serializers(WithRegistry):
    def round_trip(self, topic, serializer, deserializer, value):
        self.cluster.create_topic(topic, confluent_value_schema_validation="true")
        context = SerializationContext(topic, MessageField.VALUE, [])
        self.assertEqual(self.produce(topic, {"value": serializer(value, context), "headers": context.headers}), [None])
        consumer = Consumer({"bootstrap.servers": self.cluster.bootstrap, "group.id": topic})
        self.addCleanup(consumer.close)
        consumer.assign([TopicPartition(topic, 0, 0)])
        message = consumer.poll(LIMIT)
        self.assertEqual(
            deserializer(message.value(), SerializationContext(topic, MessageField.VALUE, message.headers())), value
        )
        self.assertEqual(len(self.client().get_latest_version(f"{topic}-value").schema.references), 1)

    def test_avro_with_a_reference_round_trips_with_the_id_in_the_prefix_or_a_header(self):
        self.client().register_schema("avro-address", Schema(record_schema("Address", "city"), "AVRO"))
        schema = Schema(
            record_schema("User", {"name": "home", "type": "Address"}),
            "AVRO",
            [SchemaReference("Address", "avro-address", 1)],
        )
        for topic, settings in ("avro", {}), ("avro-header", {"schema.id.serializer": header_schema_id_serializer}):
            self.round_trip(
                topic,
                AvroSerializer(self.client(), schema, conf=settings),
                AvroDeserializer(self.client()),
                {"home": {"city": "Trondheim"}},
            )

    def test_json_schema_with_a_reference_round_trips_through_the_confluent_serializer(self):
        address = {"type": "object", "properties": {"city": {"type": "string"}}}
        self.client().register_schema("json-address", Schema(json.dumps(address), "JSON"))
        schema = Schema(
            json.dumps({"title": "User", "type": "object", "properties": {"home": {"$ref": "address.json"}}}),
            "JSON",
            [SchemaReference("address.json", "json-address", 1)],
        )
        self.round_trip(
            "json",
            JSONSerializer(schema, self.client()),
            JSONDeserializer(None, schema_registry_client=self.client()),
            {"home": {"city": "Trondheim"}},
        )

    def test_protobuf_with_an_import_round_trips_through_the_confluent_serializer(self):
        user = protobuf_user_class()
        self.round_trip(
            "protobuf",
            ProtobufSerializer(user, self.client()),
            ProtobufDeserializer(user, schema_registry_client=self.client()),
            user(home={"city": "Trondheim"}),
        )


class SchemaIDValidation(WithRegistry):
    def framed(self, subject, name):
        return b"\0" + self.registry.register(subject, record_schema(name)).to_bytes(4, "big") + b"payload of a record"

    def test_the_broker_rejects_records_without_a_registered_schema_id_with_every_compression_codec(self):
        self.cluster.create_topic("checked", confluent_value_schema_validation="true")
        good, foreign = self.framed("checked-value", "Good"), self.framed("other-value", "Foreign")
        for codec in "none", "gzip", "zstd":
            self.assertEqual(
                self.produce(
                    "checked",
                    *[{"value": value} for value in (good, None, good[:5], good * 99)],
                    **{"compression.type": codec},
                ),
                [None] * 4,
            )
        for bad in b"", good[:4], b"plain text " * 99, b"\0\x7f\xff\xff\xff" + good, b"\1" + good, foreign:
            with self.subTest(bad=bad[:12]):
                # The broker rejects the whole batch, and names the record that caused it.
                errors = self.produce(
                    "checked", {"value": good}, {"value": bad}, {"value": good}, **{"compression.type": "lz4"}
                )
                self.assertEqual(errors[1], KafkaError.INVALID_RECORD)
                self.assertNotIn(None, errors)
        # A schema ID in a header overrides the value's prefix, even if the previous record had a header of the same
        # size.
        accepted = {"value": b"bare", "headers": [("__value_schema_id", good[:5])]}
        self.assertEqual(
            self.produce("checked", accepted, accepted, {"value": good, "headers": [("a", b"b")]}), [None] * 3
        )
        for header in ("__value_schema_id", foreign[:5]), ("__value_schema_id", b"\1" + bytes(16)):
            self.assertEqual(
                self.produce("checked", accepted, {"value": good, "headers": [header]})[1], KafkaError.INVALID_RECORD
            )
        renamed = {"value": b"bare", "headers": [("_xvalue_schema_id", good[:5])]}
        self.assertEqual(self.produce("checked", accepted, renamed)[1], KafkaError.INVALID_RECORD)

    def test_the_broker_checks_schema_ids_in_a_batch_that_it_validates_on_a_worker_thread(self):
        self.cluster.create_topic("large", confluent_value_schema_validation="true")
        settings = {"compression.type": "zstd", "message.max.bytes": 20_000_000}
        for prefix, error in (self.framed("large-value", "Large"), None), (b"\0\x7f\0\0\0", KafkaError.INVALID_RECORD):
            self.assertEqual(self.produce("large", {"value": prefix + bytes(8_000_000)}, **settings), [error])

    def test_the_broker_accepts_a_schema_id_as_soon_as_the_schema_is_registered(self):
        strategy = {"confluent.key.subject.name.strategy": STRATEGY + "TopicRecordNameStrategy"}
        self.cluster.create_topic("fresh", confluent_key_schema_validation="true", **strategy)
        producer = KafkaProducer(bootstrap_servers=self.cluster.bootstrap, retries=0, enable_idempotence=False)
        self.addCleanup(producer.close)
        for number in range(20):
            producer.send("fresh", b"any value", self.framed(f"fresh-K{number}", f"K{number}")).get(LIMIT)
        self.assertEqual(self.produce("fresh", {"key": self.framed("stale-K", "K")}), [KafkaError.INVALID_RECORD])
        run(
            "configs",
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--alter",
            "--topic",
            "fresh",
            "--delete-config",
            "confluent.key.schema.validation",
        )
        self.assertEqual(self.produce("fresh", {"key": b"plain"}), [None])
