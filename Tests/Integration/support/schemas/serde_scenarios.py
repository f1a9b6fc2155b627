"""A client of Tests/Programs/SerdeScenarios, and a registry and Confluent's Python serializers to use with it."""

import base64
import json
import os
import select
import subprocess
import unittest

from confluent_kafka import Producer
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

from support.clients.swift_client import SETTINGS, program
from support.cluster import BINARY, PORT_BASE, Cluster
from support.connect.databases import eventually
from support.schemas.schema_scenarios import TIMEOUT_SECONDS
from support.storage.object_store import Endpoint, exchange

REGISTRY_PORT = PORT_BASE + 70
REGISTRY_URL = f"http://127.0.0.1:{REGISTRY_PORT}"
TYPES = {"avro": "AVRO", "protobuf": "PROTOBUF", "json": "JSON"}

ORDER = {
    "id": 2**40,
    "status": "SHIPPED",
    "address": {"city": "Oslo"},
    "prices": [1.5, -2.25],
    "counts": {"a": 1, "b": -2},
}
ORDER_SCHEMAS = {
    "avro": {
        "type": "record",
        "name": "Order",
        "namespace": "shop",
        "fields": [
            {"name": "id", "type": "long"},
            {"name": "status", "type": {"type": "enum", "name": "Status", "symbols": ["PLACED", "SHIPPED"]}},
            {
                "name": "address",
                "type": {"type": "record", "name": "Address", "fields": [{"name": "city", "type": "string"}]},
            },
            {"name": "prices", "type": {"type": "array", "items": "double"}},
            {"name": "counts", "type": {"type": "map", "values": "int"}},
            {"name": "note", "type": ["null", "string"], "default": None},
        ],
    },
    "protobuf": """syntax = "proto3"; package shop;
        message Order { enum Status { PLACED = 0; SHIPPED = 1; } int64 id = 1; Status status = 2; Address address = 3;
          repeated double prices = 4; map<string, sint32> counts = 5; optional string note = 6; }
        message Address { string city = 1; }""",
    "json": {
        "title": "Order",
        "type": "object",
        "required": ["id"],
        "properties": {
            "id": {"type": "integer"},
            "status": {"enum": ["PLACED", "SHIPPED"]},
            "address": {"type": "object", "properties": {"city": {"type": "string"}}},
            "prices": {"type": "array", "items": {"type": "number"}},
            "counts": {"type": "object", "additionalProperties": {"type": "integer"}},
            "note": {"type": "string"},
        },
    },
}


def forward(request):
    """Passes a request that an `Endpoint` has received on to the registry."""
    return exchange(REGISTRY_PORT, request.command, request.path, request.body, {"Content-Type": "application/json"})


def encoded(data):
    return None if data is None else base64.b64encode(data).decode()


class Scenarios:
    """A process of SerdeScenarios. A crash or a stall of the process fails the test."""

    def __init__(self, case):
        self.process = subprocess.Popen([program("SerdeScenarios")], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        case.addCleanup(self.process.communicate)
        case.addCleanup(self.process.kill)

    def attempt(self, operation, **arguments):
        """Returns the response, which may be an error. Arguments that are bytes are encoded."""
        request = json.dumps({"operation": operation, **arguments}, default=encoded)
        self.process.stdin.write(request.encode() + b"\n")
        self.process.stdin.flush()
        assert select.select([self.process.stdout], [], [], TIMEOUT_SECONDS)[0], f"stalled: {request[:2000]}"
        line = self.process.stdout.readline()
        assert line, f"crashed: {request[:2000]}"
        return json.loads(line)

    def call(self, operation, **arguments):
        """Returns the result of an operation that must succeed."""
        response = self.attempt(operation, **arguments)
        assert "error" not in response, f"{response} for {str(arguments)[:2000]}"
        if "payloads" in response:
            return [base64.b64decode(payload) for payload in response["payloads"]]
        if response.get("payload") is not None:
            return base64.b64decode(response["payload"])
        return response.get("value")


def start_registry(case, cluster):
    """Starts a registry for a cluster that is running, and returns a client of it."""
    config = os.path.join(cluster.directory, "registry.properties")
    with open(config, "w") as file:
        file.write(f"listeners={REGISTRY_URL}\nhost.name=127.0.0.1\nkafkastore.bootstrap.servers={cluster.bootstrap}\n")
    with open(os.path.join(cluster.directory, "registry.log"), "w") as log:
        process = subprocess.Popen([BINARY, "schema-registry-start", config], stdout=log, stderr=log)
    case.addClassCleanup(process.wait)
    case.addClassCleanup(process.kill)
    client = SchemaRegistryClient({"url": REGISTRY_URL, "timeout": 120})

    def is_ready():
        try:
            return client.register_schema("ready", Schema('"null"', "AVRO"))
        except Exception:
            assert process.poll() is None, "the registry exited"

    eventually(is_ready, "the registry to start")
    return client


class RegistryCase(unittest.TestCase):
    """A test case whose tests share a broker and a registry."""

    @classmethod
    def setUpClass(cls):
        # Another base class may start the cluster.
        super().setUpClass()
        if "cluster" not in vars(cls):
            cls.cluster = Cluster(1, **SETTINGS)
            cls.addClassCleanup(cls.cluster.stop)
            cls.cluster.start(timeout=120)
        cls.registry = start_registry(cls, cls.cluster)

    def endpoint(self, respond):
        endpoint = Endpoint(respond)
        self.addCleanup(endpoint.stop)
        return endpoint

    def send(self, topic, *values, **more):
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "log_level": 0})
        for value in values:
            producer.produce(topic, value, **more)
        self.assertEqual(producer.flush(120), 0)

    def register(self, subject, kind, text, references=None):
        """Returns the ID. `references` maps the names of references to their subjects."""
        used = [SchemaReference(name, other, 1) for name, other in (references or {}).items()]
        return self.registry.register_schema(subject, Schema(as_text(text), TYPES[kind], used))

    def latest(self, subject):
        return self.registry.get_version(subject, "latest")

    def message_class(self, schema_id, name=None):
        """Returns the Python class of a registered Protobuf message, by default the first one."""
        pool = descriptor_pool.DescriptorPool()

        def add(file_name, schema):
            file = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(schema.schema_str))
            registered = {reference.name: reference for reference in schema.references or []}
            for dependency in file.dependency:
                if reference := registered.get(dependency):
                    add(
                        dependency,
                        self.registry.get_version(reference.subject, reference.version, fmt="serialized").schema,
                    )
                else:
                    add_built_in(pool, dependency)
            file.name = file_name
            pool.Add(file)
            return pool.FindFileByName(file_name)

        fresh = SchemaRegistryClient({"url": REGISTRY_URL, "timeout": 120})
        file = add("main.proto", fresh.get_schema(schema_id, fmt="serialized"))
        return message_factory.GetMessageClass(
            pool.FindMessageTypeByName(name) if name else next(iter(file.message_types_by_name.values()))
        )

    def python_read(self, kind, topic, data, message=None):
        """Deserializes a value with Confluent's client. A Protobuf message is returned in its JSON mapping."""
        context, registry = (
            SerializationContext(topic, "value"),
            SchemaRegistryClient({"url": REGISTRY_URL, "timeout": 120}),
        )
        if kind != "protobuf":
            return (AvroDeserializer(registry) if kind == "avro" else JSONDeserializer(None, None, registry))(
                data, context
            )
        message_type = self.message_class(int.from_bytes(data[1:5]), message)
        read = ProtobufDeserializer(message_type, schema_registry_client=registry)(data, context)
        return json_format.MessageToDict(read, preserving_proto_field_name=True)

    def python_write(self, kind, topic, schema_id, value, headers=None, **settings):
        """Serializes a value with Confluent's client, which registers the schema for the topic."""
        context, registry = (
            SerializationContext(topic, "value", headers),
            SchemaRegistryClient({"url": REGISTRY_URL, "timeout": 120}),
        )
        if kind == "protobuf":
            message_type = self.message_class(schema_id)
            return ProtobufSerializer(message_type, registry, settings)(
                json_format.ParseDict(value, message_type()), context
            )
        schema = registry.get_schema(schema_id)
        serializer = (
            AvroSerializer(registry, schema, conf=settings)
            if kind == "avro"
            else JSONSerializer(schema, registry, conf=settings)
        )
        return serializer(value, context)


def as_text(schema):
    return schema if isinstance(schema, str) else json.dumps(schema)


def add_built_in(pool, name):
    """Adds a file of Google or Confluent, which importing their Python modules has put in the default pool."""
    file = descriptor_pool.Default().FindFileByName(name)
    for dependency in file.dependencies:
        add_built_in(pool, dependency.name)
    pool.AddSerializedFile(file.serialized_pb)
