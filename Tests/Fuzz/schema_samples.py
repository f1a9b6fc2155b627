"""Generates random Avro, Protobuf and JSON schemas with matching records, and mutates schemas and records."""

import base64
import io
import json
import re
from typing import NamedTuple

import fastavro
import independent_codec as codec
from google.protobuf import descriptor_pb2

import documents
from support.schemas import avro_generator, json_schema_generator, protobuf_generator, protobuf_rewrites

SCALES = [0, 2, -1, 1_000, 149_999, -149_999, 2**31 - 1]
LONG_LOGICAL_TYPES = ["timestamp-millis", "timestamp-micros", "local-timestamp-nanos", "time-micros"]
DECIMAL = "org.apache.kafka.connect.data.Decimal"
PROTOBUF_LOGICAL = """syntax = "proto3"; import "confluent/meta.proto"; import "confluent/type/decimal.proto";
import "google/type/date.proto"; import "google/type/timeofday.proto"; import "google/protobuf/timestamp.proto";
message M { repeated confluent.type.Decimal a = 1 [(confluent.field_meta) = { params { key: "scale" value: "%d" } }];
  google.type.Date b = 2; google.type.TimeOfDay c = 3; google.protobuf.Timestamp d = 4; map<string, N> e = 5; }
message N { oneof o { sint64 a = 1; string b = 2; } repeated double c = 3; }
"""


class Sample(NamedTuple):
    """A schema and the payload of a record, which is usually valid for the schema."""

    type: str
    text: str
    payload: bytes
    # The texts of the schemas that this schema refers to, by name.
    references: dict = {}


def sample(rng):
    kinds = [avro, avro_for_connect, avro_with_expansion, json_schema, json_schema_with_references, protobuf, protobuf]
    return rng.choice(kinds)(rng)


def avro(rng):
    generator = avro_generator.Generator(rng)
    schema, output = generator.record(), io.BytesIO()
    fastavro.schemaless_writer(output, schema, generator.datum(schema))
    return Sample("AVRO", documents.encode(schema), output.getvalue())


def avro_for_connect(rng):
    """Returns a record with the types and the annotations that Connect's converter interprets."""
    decimal = {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": rng.choice(SCALES)}
    entry = {
        "type": "record",
        "name": "E",
        "connect.internal.type": "MapEntry",
        "fields": [{"name": "key", "type": "double"}, {"name": "value", "type": "boolean"}],
    }
    # Each element pairs an unnamed field definition with an encoded value of that field.
    choices = [
        ({"type": decimal, "default": "a"}, b"\x04\x01\x02"),
        ({"type": ["string", "null"], "default": "x"}, b"\x02"),
        ({"type": {"type": "int", "connect.type": "int8", "connect.default": 1, "connect.version": 1}}, b"\x02"),
        ({"type": {"type": "enum", "name": "C", "symbols": ["A", "B"], "default": "A", "doc": "d"}}, b"\x02"),
        ({"type": {"type": "array", "items": entry}}, b"\x02" + b"\xff" * 8 + b"\x01\x00"),
        (
            {"type": {"type": "map", "values": ["null", "long", "float"]}, "default": {"k": None}},
            b"\x02\x02k\x02\x02\x00",
        ),
        (
            {"type": {"type": "long", "logicalType": rng.choice(LONG_LOGICAL_TYPES), "connect.parameters": {"a": "b"}}},
            b"\x02",
        ),
        ({"type": {"type": "int", "logicalType": rng.choice(["date", "time-millis"])}}, b"\x01"),
        ({"type": {"type": "fixed", "name": "D", "size": 12, "logicalType": "duration"}}, rng.randbytes(12)),
        ({"type": {"type": "fixed", "name": "F", "size": 1, "connect.name": DECIMAL}}, b"a"),
    ]
    chosen = rng.sample(choices, 4)
    fields = [{"name": f"f{number}", **field} for number, (field, _) in enumerate(chosen)]
    text = documents.encode({"type": "record", "name": "R", "fields": fields})
    return Sample("AVRO", text, b"".join(payload for _, payload in chosen))


def avro_with_expansion(rng):
    """Returns a schema whose named types, defaults or logical types can expand to far more than their size."""
    decimal = {"type": "bytes", "logicalType": "decimal", "precision": 2**31 - 1, "scale": rng.choice(SCALES)}
    entry = {
        "type": "record",
        "name": "E",
        "connect.internal.type": "MapEntry",
        "fields": [{"name": "key", "type": "double"}, {"name": "value", "type": decimal}],
    }
    leaf = rng.choice(
        [
            "null",
            decimal,
            {"type": "array", "items": entry},
            {"type": "map", "values": "boolean"},
            {"type": "int", "logicalType": "date"},
            {"type": "long", "logicalType": "timestamp-millis"},
            {"type": "fixed", "name": "F", "size": 0},
            ["null", "R0"],
        ]
    )
    schema = {"type": "record", "name": "R0", "fields": [{"name": "v", "type": leaf}][: rng.randint(0, 1)]}
    default = rng.choice([{}, {"default": {}}])
    for level in range(1, rng.choice([1, 1, 3, 12, 40])):
        schema = {
            "type": "record",
            "name": f"R{level}",
            "connect.default": {},
            "fields": [{"name": "a", "type": schema, **default}, {"name": "b", "type": f"R{level - 1}", **default}],
        }
    payload = b"\x02" + rng.choice([b"", b"\x00", b"\x02\x7f", rng.randbytes(9)]) + b"\0"
    return Sample("AVRO", documents.encode({"type": "array", "items": schema}), payload)


def json_schema(rng):
    instance = json_schema_generator.random_instance(rng, 3)
    return Sample(
        "JSON", documents.encode(json_schema_generator.random_schema(rng, 3)), documents.encode(instance).encode()
    )


def json_schema_with_references(rng):
    """Returns a schema whose definitions refer to each other, in cycles or in chains that expand exponentially."""
    count = rng.choice([1, 3, 30])
    leaf = rng.choice(
        [
            {
                "type": "number",
                "title": DECIMAL,
                "connect.type": "bytes",
                "default": 1,
                "connect.parameters": {"scale": str(rng.choice(SCALES))},
            },
            {"type": "string", "pattern": rng.choice(["(a*)*b", "^(?=a)(a|a)*$", "\\p{L}{200}", "(.*)\\1x"])},
            {"$dynamicRef": "#a", "$dynamicAnchor": "a"},
            {"$ref": "leaf.json"},
            {"$ref": "#"},
            {"multipleOf": 1e-300},
        ]
    )
    definitions = {f"d{count}": leaf}
    for level in range(count):
        inner = {"$ref": f"#/definitions/d{level + 1}"}
        definitions[f"d{level}"] = rng.choice(
            [
                {rng.choice(["allOf", "anyOf", "oneOf"]): [inner, inner]},
                {"type": "array", "items": inner},
                {"not": inner},
                {"type": "object", "properties": {"a": inner, "b": inner}, "required": ["a", "b"]},
            ]
        )
    draft = rng.choice(["draft-04/schema", "draft-07/schema", "draft/2020-12/schema"])
    schema = {"$schema": f"http://json-schema.org/{draft}", "$ref": "#/definitions/d0", "definitions": definitions}
    instance = rng.choice([1, "a" * 40, [1, 1], {"a": 1, "b": [1]}])
    references = {"leaf.json": '{"type":"integer"}'} if leaf.get("$ref") == "leaf.json" else {}
    return Sample("JSON", documents.encode(schema), documents.encode(instance).encode(), references)


def protobuf(rng):
    payload = b"\0" + protobuf_fields(rng, 3)
    if rng.random() < 0.4:
        chosen = rng.choice(list(protobuf_rewrites.SCHEMAS.values()))
        return Sample("PROTOBUF", chosen["text"], payload, chosen["references"])
    texts = [
        protobuf_generator.random_file(rng),
        protobuf_generator.WELL_KNOWN,
        protobuf_generator.EVERYTHING,
        PROTOBUF_LOGICAL % rng.choice(SCALES),
    ]
    return Sample("PROTOBUF", rng.choice(texts), payload)


def varint(number):
    return codec.varint(number % (1 << 64))


def protobuf_fields(rng, depth):
    """Returns well-formed fields with small numbers and boundary values."""
    data = b""
    for _ in range(rng.randint(0, 4)):
        tag, wire_type = rng.randint(1, 7) << 3, rng.choice([0, 0, 1, 2, 2, 2, 3, 5])
        data += varint(tag | wire_type)
        if wire_type == 0:
            data += varint(int(rng.choice(documents.NUMBERS + SCALES)))
        elif wire_type == 3:
            data += (protobuf_fields(rng, depth - 1) if depth > 0 else b"") + varint(tag | 4)
        elif wire_type == 2:
            is_message = depth > 0 and rng.random() < 0.7
            text = rng.choice(["type.googleapis.com/M", documents.string(rng)])
            content = protobuf_fields(rng, depth - 1) if is_message else documents.to_bytes(text)
            data += varint(len(content)) + content
        else:
            data += rng.randbytes(8 if wire_type == 1 else 4)
    return data


def mutated_text(rng, original):
    """Returns the text of a sample's schema with a few changes."""
    if original.type == "PROTOBUF":
        words = re.findall(r"\w+|\W", original.text)
        for _ in range(rng.randint(0, 2)):
            words[rng.randrange(len(words))] = rng.choice(words + ["group", "map", "extend", "max", "536870912"])
        text = "".join(words)
        return documents.splice(rng, text, documents.TOKENS) if rng.random() < 0.5 else text
    if rng.random() < 0.2:
        return documents.splice(rng, original.text, documents.TOKENS)
    return documents.encode(documents.mutated(rng, json.loads(original.text)))


def mutated_descriptor(rng, encoded):
    """Mutates a Base64-encoded FileDescriptorProto. Most results cannot be written as .proto text."""
    file = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(encoded))
    for _ in range(rng.choice([1, 1, 2, 4])):
        elements = list(descendants(file))
        fields = [each for each in elements if isinstance(each, descriptor_pb2.FieldDescriptorProto)]
        names = list(type_names(file.message_type, f".{file.package}" if file.package else "")) or [".M"]
        if fields and rng.random() < 0.3:
            field = rng.choice(fields)
            field.type, field.type_name = rng.choice([field.TYPE_GROUP, field.TYPE_MESSAGE]), rng.choice(names)
        else:
            change_field(rng, rng.choice(elements), names)
    data = file.SerializePartialToString()
    return base64.b64encode(documents.splice(rng, data, documents.BYTES) if rng.random() < 0.1 else data).decode()


def descendants(message):
    yield message
    for field, value in message.ListFields():
        if field.message_type:
            for child in value if field.is_repeated else [value]:
                yield from descendants(child)


def type_names(messages, scope):
    for message in messages:
        yield f"{scope}.{message.name}"
        yield from type_names(message.nested_type, f"{scope}.{message.name}")


def change_field(rng, message, names):
    """Clears or sets one field of an element of a descriptor, or gives the element an encoded custom option."""
    field = rng.choice(message.DESCRIPTOR.fields)
    if message.DESCRIPTOR.name.endswith("Options") and rng.random() < 0.4:
        content = protobuf_fields(rng, 4)
        message.MergeFromString(varint(rng.choice([1088, 50000, 50001]) << 3 | 2) + varint(len(content)) + content)
    elif rng.random() < 0.2:
        message.ClearField(field.name)
    elif field.message_type:
        existing = getattr(message, field.name)
        child = existing.add() if field.is_repeated else existing
        if field.is_repeated and rng.random() < 0.6:
            child.MergeFromString(rng.choice(existing).SerializePartialToString())
        change_field(rng, child, names)
    elif field.is_repeated:
        getattr(message, field.name).append(scalar(rng, field, names))
    else:
        setattr(message, field.name, scalar(rng, field, names))


def scalar(rng, field, names):
    if field.enum_type:
        return rng.choice(field.enum_type.values).number
    if field.cpp_type == field.CPPTYPE_STRING:
        text = rng.choice([*names, "proto2", "proto3", "key", documents.string(rng).encode(errors="replace").decode()])
        return text.encode() if field.type == field.TYPE_BYTES else text
    if field.cpp_type == field.CPPTYPE_BOOL:
        return rng.random() < 0.8
    signed = [-1, -(2**31)] if field.cpp_type == field.CPPTYPE_INT32 else []
    return rng.choice([0, 1, 2, 19_000, 2**29 - 1, 2**29, 2**31 - 1] + signed)
