"""The context of one conversation with the HTTP services, and the documents that several conversations send."""

import base64
import json
import os
import random
import struct
import urllib.parse

import documents
import schema_samples
from service_target import USER
from session import Abandoned
from target import PASSWORD

CONVERTERS = {
    "AVRO": "io.confluent.connect.avro.AvroConverter",
    "JSON": "io.confluent.connect.json.JsonSchemaConverter",
    "PROTOBUF": "io.confluent.connect.protobuf.ProtobufConverter",
}
METADATA = {"tags": {"a.b": ["PII"]}, "properties": {"confluent:reserved": "a,b", "k": "v"}, "sensitive": ["k"]}
RULES = {"domainRules": [{"name": "r", "type": "CEL", "kind": "CONDITION", "mode": "WRITE", "params": {"a": "b"}}]}
ENVELOPE = {
    "schema": {
        "type": "struct",
        "name": "n",
        "version": 1,
        "fields": [
            {
                "field": "a",
                "type": "bytes",
                "name": schema_samples.DECIMAL,
                "parameters": {"scale": "2"},
                "default": "AQ==",
            },
            {"field": "b", "type": "array", "items": {"type": "string", "optional": True, "default": "x"}},
            {"field": "c", "type": "map", "keys": {"type": "double"}, "values": {"type": "int8"}},
            {"field": "d", "type": "int64", "name": "org.apache.kafka.connect.data.Timestamp"},
            {"field": "e", "type": "int32", "name": "org.apache.kafka.connect.data.Date"},
        ],
    },
    "payload": {"a": 1.25, "b": [None, "2026-01-01"], "c": [["NaN", 1], [0.5, 2]], "d": 1, "e": 1},
}


class ServiceSession:
    """The context of one conversation: its random generator, its names, and the mutation of its requests."""

    def __init__(self, client, seed, label):
        self.client, self.target = client, client.target
        self.rng = random.Random(f"{seed}/services/{label}")
        self.name = f"fuzz-{label}"
        self.subject = f"{self.name}-value"

    def call(self, service, method, path, body=None, kind=None, headers=None):
        """Sends a few mutated copies of a request, and then the request itself."""
        for _ in range(self.rng.choice([0, 1, 3]) if body is not None else 0):
            changed = documents.mutated(self.rng, body)
            if self.rng.random() < 0.1:
                changed = documents.splice(self.rng, documents.to_bytes(documents.encode(body)), documents.BYTES)
            self.client.send(service, method, path, changed, kind, headers)
        return self.client.send(service, method, path, body, kind, headers)

    def read(self, service, path):
        """Returns the body of a response that the conversation needs, or abandons the conversation."""
        status, body = self.client.send(service, "GET", path, kind="read")
        if status != 200 or body is None:
            raise Abandoned()
        return body

    def sometimes(self, usual, rate=0.2):
        """Returns `usual`, or sometimes a boundary value, in percent-encoding."""
        text = documents.string(self.rng) if self.rng.random() < rate else str(usual)
        return urllib.parse.quote(documents.to_bytes(text), safe="")

    def query(self, values, rate=0.5):
        chosen = [name for name in values if self.rng.random() < rate]
        return "?" + "&".join(f"{name}={self.sometimes(values[name])}" for name in chosen)

    def schema_body(self, sample):
        """Registers the references of a sample, and returns the body of a request with its schema."""
        references = []
        for name, text in sample.references.items():
            self.client.send(
                "registry",
                "POST",
                f"/subjects/{name}/versions",
                {"schemaType": sample.type, "schema": text},
                "register",
            )
            references.append({"name": name, "subject": name, "version": 1})
        return {"schemaType": sample.type, "schema": sample.text, "references": references}

    def register(self, body, subject=None, kind="register"):
        """Returns the ID of the schema, or None if the registry rejects it."""
        path = f"/subjects/{subject or self.subject}/versions{self.rng.choice(['', '?normalize=true'])}"
        status, response = self.client.send("registry", "POST", path, body, kind)
        return response["id"] if status == 200 and response else None

    def set_compatibility(self, level):
        self.client.send("registry", "PUT", f"/config/{self.subject}", {"compatibility": level}, "config")

    def framed_records(self, count):
        """Registers a schema, which is sometimes mutated. Returns its type and values of records with its ID."""
        sample = schema_samples.sample(self.rng)
        body = self.schema_body(sample)
        self.set_compatibility("NONE")
        changed = {**body, "schema": schema_samples.mutated_text(self.rng, sample)}
        schema_id = (self.rng.random() < 0.5 and self.register(changed)) or self.register(body) or 1
        payloads = [sample.payload] + [self.mutated_payload(sample) for _ in range(count - 1)]
        return sample.type, [struct.pack(">bi", 0, schema_id) + payload for payload in payloads]

    def mutated_payload(self, sample):
        if sample.type == "PROTOBUF" and self.rng.random() < 0.7:
            return b"\0" + schema_samples.protobuf_fields(self.rng, 3)
        if sample.type == "JSON" and self.rng.random() < 0.7:
            return self.mutated_json(json.loads(sample.payload))
        if sample.payload and self.rng.random() < 0.6:
            # Replacing one byte with a whole number often keeps the rest of an Avro record valid.
            position, number = self.rng.randrange(len(sample.payload)), int(self.rng.choice(documents.NUMBERS))
            return sample.payload[:position] + schema_samples.varint(number) + sample.payload[position + 1 :]
        return documents.splice(self.rng, sample.payload, documents.BYTES)

    def mutated_json(self, document):
        return documents.to_bytes(documents.encode(documents.mutated(self.rng, document)))

    def sink(self, **settings):
        return {
            "name": self.name,
            "connector.class": "FileStreamSink",
            "topics": self.name,
            "errors.tolerance": "all",
            "file": os.path.join(self.target.directory, f"{self.name}.out"),
            "key.converter": "org.apache.kafka.connect.storage.StringConverter",
            **settings,
        }

    def converter(self, schema_type):
        return {
            "value.converter": CONVERTERS[schema_type],
            "value.converter.schema.registry.url": self.target.registry_url,
            "value.converter.json.fail.invalid.schema": self.rng.choice(["true", "false"]),
            "value.converter.use.optional.for.nonrequired": "true",
            "value.converter.basic.auth.credentials.source": "USER_INFO",
            "value.converter.basic.auth.user.info": f"{USER}:{PASSWORD}",
        }

    def dry_run(self, config, value, kind):
        header = documents.splice(
            self.rng, b'{"a":[1,2.5e3,"x"],"b":null}', documents.BYTES + [b"0e149999,", b"2026-01-01"]
        )
        record = {
            "encoding": "base64",
            "value": base64.b64encode(value).decode(),
            "headers": [{"key": "h", "value": base64.b64encode(header).decode()}],
        }
        _, response = self.client.send("connect", "POST", "/dry-run", {"config": config, "record": record}, kind)
        for step in (response or {}).get("steps", [])[-1:]:
            self.client.statuses[f"connect: {kind}"][step["outcome"]] += 1
