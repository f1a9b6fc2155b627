"""Tests the Avro format against fastavro and Apache Avro's Python library, and with hostile input."""

import base64
import io
import json
import random
import resource
import subprocess

import avro.compatibility
import avro.schema
import fastavro

from support.clients.swift_client import program
from support.schemas.avro_generator import Generator, record, slots
from support.schemas.schema_scenarios import SchemaCase, mutate, schema
from support.schemas.serde_scenarios import Scenarios

CODECS = ["null", "deflate", "snappy", "zstandard"]


def parsed(definition, **options):
    return schema("AVRO", definition, **options)


def enum(symbols, **attributes):
    return {"type": "enum", "name": "E", "symbols": list(symbols), **attributes}


def decimal(scale):
    return {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": scale}


def write(definition, datum):
    output = io.BytesIO()
    fastavro.schemaless_writer(output, definition, datum)
    return output.getvalue()


def read(payload, writer, reader=None):
    return fastavro.schemaless_reader(io.BytesIO(payload), writer, reader)


def long(number):
    return write("long", number)


class AvroCase(SchemaCase):
    def encode(self, definition, text):
        response = self.call("encode", parsed(definition), value=text)
        self.assertIn("payload", response, (definition, text))
        return base64.b64decode(response["payload"])

    def read_error(self, payload, writer, reader):
        response = self.call("read", parsed(reader), writer=parsed(writer), payload=base64.b64encode(payload).decode())
        return response.get("payloadError")


class Text(AvroCase):
    def test_canonical_avro_text_equals_the_output_of_the_java_avro_library(self):
        for given, expected in [
            ('{ "type": "string" } // comment', '"string"'),
            ('{"x":1e3,"type":"int","y":"//"}', '{"type":"int","x":1000.0,"y":"//"}'),
            (
                '{"aliases":["a.Q","b.P"],"z":1,"fields":[{"p":1,"aliases":["g"],"order":"IGNORE","default":1.50,"doc":"d",'
                '"type":"double","name":"f"},{"name":"r","type":["null","a.R"],"order":"ascending"}],"doc":"D","name":"a.R",'
                '"type":"record"}',
                '{"type":"record","name":"R","namespace":"a","doc":"D","fields":[{"name":"f","type":"double","doc":"d",'
                '"default":1.5,"order":"ignore","aliases":["g"],"p":1},{"name":"r","type":["null","R"]}],"z":1,'
                '"aliases":["Q","b.P"]}',
            ),
            (
                record(
                    ("e", enum("AB", namespace="", default="B")),
                    ("f", {"size": 2, "name": "F", "type": "fixed"}),
                    namespace="n",
                ),
                '{"type":"record","name":"R","namespace":"n","fields":[{"name":"e","type":{"type":"enum","name":"E",'
                '"namespace":"","symbols":["A","B"],"default":"B"}},{"name":"f","type":{"type":"fixed","name":"F","size":2}}]}',
            ),
        ]:
            self.assertEqual(self.call("parse", parsed(given))["canonical"], expected)
            self.assertEqual(self.call("parse", parsed(expected))["canonical"], expected)

    def test_normalizing_an_avro_schema_sorts_its_custom_attributes(self):
        self.assertEqual(
            self.call("parse", parsed('{"b":{"y":1,"x":2},"type":"int","a":1}'))["normalized"],
            '{"type":"int","a":1,"b":{"x":2,"y":1}}',
        )

    def test_the_canonical_avro_text_refers_to_a_referenced_type_by_name_instead_of_inlining_the_type(self):
        references = {
            "a.E": json.dumps(enum("A", namespace="a")),
            "b.R": json.dumps(record(("e", "a.E"), namespace="b")),
        }
        subject = parsed('["null", "b.R"]', references=references)
        self.assertEqual(self.call("parse", subject)["canonical"], '["null","b.R"]')
        self.assertEqual(self.decode(subject, b"\2\0")["value"], '{"b.R":{"e":"A"}}')

    def test_an_invalid_avro_schema_is_rejected_with_an_error_that_names_the_cause(self):
        for given, cause in [
            ("{", "not valid JSON"),
            ('"Missing"', "not defined"),
            ("7", "not an Avro type"),
            ({"type": "array"}, "items"),
            (["int", "int"], "twice"),
            (["int", ["long"]], "another union"),
            (record(("a", "int"), ("a", "int")), "twice"),
            (record(("a", record())), "defined twice"),
            (record(("1a", "int")), "not a valid name"),
            (record(name="int"), "primitive"),
            (enum("AA"), "twice"),
            (enum("A", default="B"), "not one of its symbols"),
            ({"type": "fixed", "name": "F", "size": -1}, "size"),
            (record(("a", "int", {"order": "up"})), "order"),
            (record(("a", "int", {"default": 2**31})), "Invalid default"),
            (record(("a", "string", {"default": None})), "Invalid default"),
        ]:
            self.assertIn(cause, self.call("parse", parsed(given)).get("schemaError", ""), given)

    def test_an_avro_schema_that_is_already_registered_can_be_parsed_even_if_a_field_default_is_invalid(self):
        stored = parsed(record(("a", "string", {"default": None})), is_new=False)
        self.assertIn('"default":null', self.call("parse", stored)["canonical"])
        self.assertEqual(self.compare(parsed(record()), stored), [])
        self.assertEqual(len(self.compare(parsed(record()), stored, severity="warning")), 1)


class Compatibility(AvroCase):
    def test_an_avro_incompatibility_report_includes_the_field_name_an_example_record_and_a_fix(self):
        def nested(*fields):
            return record(("id", "long"), ("lines", {"type": "array", "items": ["null", record(*fields, name="Line")]}))

        fixed = {"type": "fixed", "name": "F", "size": 1}
        for written, expected, kind, example, fix in [
            ("long", "int", "TYPE_MISMATCH", "1", "union of long and int"),
            (enum("ABC"), enum("AC"), "MISSING_ENUM_SYMBOLS", '"B"', '"default"'),
            (["null", "string"], ["null", "int"], "MISSING_UNION_BRANCH", '{"string":"text"}', "Add string"),
            (fixed, {**fixed, "size": 2}, "FIXED_SIZE_MISMATCH", '"a"', "Keep the size"),
            (fixed, {**fixed, "name": "G"}, "NAME_MISMATCH", '"a"', '"aliases": [".F"]'),
        ]:
            [found] = self.compare(parsed(nested(("x", written))), parsed(nested(("x", expected))))
            self.assertEqual(
                (found["kind"], found["example"]), (kind, '{"id":1,"lines":[{"Line":{"x":%s}}]}' % example)
            )
            self.assertIn("'lines.x'", found["description"])
            self.assertIn(fix, found["suggestion"])
        [found] = self.compare(parsed(record(("old", "int"))), parsed(record(("new", "int"))))
        self.assertEqual((found["kind"], found["path"]), ("READER_FIELD_MISSING_DEFAULT_VALUE", "/fields/0"))
        self.assertRegex(found["suggestion"], r'"default": 1.*"aliases": \["old"\]')

    def test_changing_an_avro_decimal_scale_or_time_unit_causes_a_warning_that_records_would_be_misread(self):
        millis, micros = ({"type": "long", "logicalType": f"timestamp-{unit}"} for unit in ("millis", "micros"))
        for old, new, kind in [
            (decimal(2), decimal(3), "DECIMAL_SCALE_CHANGED"),
            (millis, micros, "LOGICAL_TYPE_CHANGED"),
        ]:
            writer, reader = record(("x", old)), record(("x", new))
            self.assertEqual(self.compare(parsed(writer), parsed(reader)), [])
            [found] = self.compare(parsed(writer), parsed(reader), severity="warning")
            self.assertEqual(found["kind"], kind)
            self.assertRegex(self.read_error(self.encode(writer, found["example"]), writer, reader), "'x'.*misread")
        wider = parsed({**decimal(2), "precision": 12})
        self.assertEqual(self.compare(parsed(decimal(2)), wider, severity="warning"), [])


class Differential(AvroCase):
    rounds = 60

    def test_avro_binary_and_json_encodings_agree_with_fastavro(self):
        for seed in range(self.rounds):
            generator = Generator(random.Random(seed))
            definition = generator.record()
            canonical = json.loads(self.call("parse", parsed(definition))["canonical"])
            for _ in range(4):
                payload = write(definition, generator.datum(definition))
                text = self.decode(parsed(definition), payload)["value"]
                self.assertEqual(self.encode(canonical, text), payload, seed)
                self.assertEqual(from_json(json.loads(text), definition), read(payload, definition), seed)

    def test_avro_compatibility_verdicts_agree_with_schema_resolution_in_fastavro(self):
        scenarios, verdicts = Scenarios(self), []
        checker = avro.compatibility.ReaderWriterCompatibilityChecker
        for seed in range(self.rounds * 3):
            generator = Generator(random.Random(seed))
            original = generator.record()
            writer, reader = generator.random.sample([original, generator.evolve(original)], 2)
            errors = self.compare(parsed(writer), parsed(reader))
            verdict = checker().get_compatibility(*(avro.schema.parse(json.dumps(each)) for each in (reader, writer)))
            self.assertEqual(bool(errors), verdict.compatibility.name == "incompatible", (seed, errors))
            verdicts.append(bool(errors))
            for error in errors:
                payload = self.encode(writer, error["example"])
                self.assertTrue(self.read_error(payload, writer, reader), (seed, error))
                with self.assertRaises(fastavro.read.SchemaResolutionError, msg=(seed, error)):
                    read(payload, writer, reader)
            for _ in range(0 if errors else 4):
                payload = write(writer, generator.datum(writer))
                resolved = scenarios.call(
                    "resolve", schema=json.dumps(reader), writer=json.dumps(writer), payload=payload
                )
                ours, theirs = rounded(read(resolved, reader)), rounded(read(payload, writer, reader))
                self.assertTrue(ours == theirs or has_promotion_first(reader), (seed, ours, theirs))
        self.assertGreater(min(verdicts.count(True), verdicts.count(False)), len(verdicts) // 5)

    def test_an_avro_int_is_resolved_to_the_int_branch_of_a_union_even_if_a_double_branch_comes_first(self):
        resolved = Scenarios(self).call("resolve", schema='["double", "int"]', writer='"int"', payload=long(5))
        self.assertEqual(resolved, long(1) + long(5))

    def test_fastavro_can_read_our_avro_container_files_with_every_compression_codec(self):
        scenarios, definition = Scenarios(self), record(("n", "long"), ("text", "string"))
        rows = [{"n": number, "text": "row " * 200} for number in range(200)]
        payloads = [write(definition, row) for row in rows]
        for codec in CODECS:
            ours = scenarios.call("writeFile", schema=json.dumps(definition), codec=codec, payloads=payloads)
            self.assertEqual(list(fastavro.reader(io.BytesIO(ours))), rows)
            self.assertEqual(len(list(fastavro.block_reader(io.BytesIO(ours)))), 3)
            self.assertEqual(len(ours) < 50_000, codec != "null")

    def test_the_avro_decoder_accepts_array_blocks_with_negative_counts_and_bytes_without_a_length_prefix(self):
        blocks = long(-2) + long(2) + long(1) + long(2) + long(1) + long(3) + long(0)
        self.assertEqual(self.decode(parsed({"type": "array", "items": "int"}), blocks)["value"], "[1,2,3]")
        self.assertEqual(self.decode(parsed('"bytes"'), b"ab")["value"], '"ab"')


class ManySeeds(Differential):
    rounds = 1000


def from_json(value, definition, named=None):
    """Decodes Avro's JSON encoding as the specification defines it. fastavro's own decoder fails on recursive types."""
    named = {} if named is None else named
    if not named:
        fastavro.parse_schema(definition, named)
    if isinstance(definition, list):
        [(name, inner)] = value.items() if value is not None else [("null", None)]
        [branch] = [
            each
            for each in definition
            if name in ([each] if isinstance(each, str) else [each["type"], each.get("name")])
        ]
        return from_json(inner, branch, named)
    definition = named.get(definition, {"type": definition}) if isinstance(definition, str) else definition
    match definition["type"]:
        case "record":
            return {
                field["name"]: from_json(value[field["name"]], field["type"], named) for field in definition["fields"]
            }
        case "array":
            return [from_json(element, definition["items"], named) for element in value]
        case "map":
            return {key: from_json(element, definition["values"], named) for key, element in value.items()}
        case "bytes" | "fixed":
            return value.encode("latin-1")
        case "float" | "double" as kind:
            return read(write(kind, float(value)), kind)
    return value


def has_promotion_first(definition):
    """Returns true if a union lists a type after its promoted type. fastavro then selects the promoted type."""
    promotions = {
        "int": ("long", "float", "double"),
        "long": ("float", "double"),
        "float": ("double",),
        "string": ("bytes",),
        "bytes": ("string",),
    }
    return any(
        isinstance(union[index], str) and earlier in promotions.get(union[index], ())
        for union, index in slots(definition)
        if isinstance(union, list)
        for earlier in union[:index]
    )


def rounded(value):
    """Rounds numbers to single precision, because fastavro promotes an integer to a float without rounding it."""
    if isinstance(value, dict):
        return {key: rounded(member) for key, member in value.items()}
    if isinstance(value, list):
        return [rounded(element) for element in value]
    return read(write("float", value), "float") if isinstance(value, float) else value


class HostileInput(AvroCase):
    def setUp(self):
        def limit():
            # The stack is an eighth of the default size, although a debug build has much larger stack frames.
            resource.setrlimit(resource.RLIMIT_STACK, (1 << 20, 1 << 20))
            resource.setrlimit(resource.RLIMIT_AS, (2 << 30, 2 << 30))

        self.process = subprocess.Popen(
            [program("SchemaScenarios")], stdin=subprocess.PIPE, stdout=subprocess.PIPE, preexec_fn=limit
        )
        self.addCleanup(self.process.communicate)
        self.addCleanup(self.process.kill)

    def test_an_avro_value_whose_declared_length_exceeds_the_payload_is_rejected(self):
        nulls, endless = {"type": "array", "items": "null"}, record(("next", "R"))
        for definition, payload, cause in [
            ('"string"', long(2**62), "length"),
            ('"string"', long(-1), "length"),
            ('"long"', b"\xff" * 11, "64 bits"),
            ('"int"', long(2**31), "not a valid int"),
            ('"int"', b"\0\0", "follow the value"),
            ('"boolean"', b"\2", "boolean"),
            (enum("A"), long(1), "out of range"),
            (["null"], long(-1), "out of range"),
            (endless, b"", "nested"),
            ({"type": "fixed", "name": "F", "size": 2**31 - 1}, b"a", "ends"),
            (nulls, long(2**62), "too many"),
            (nulls, long(-(2**63)) + long(0), "block"),
            (nulls, long(200_000) * 3 + long(0), "too many"),
            ({"type": "map", "values": "null"}, long(1000), "ends"),
        ]:
            self.assertIn(
                cause, self.decode(parsed(definition), payload).get("payloadError", ""), (definition, payload)
            )

    def test_avro_schemas_and_values_at_the_nesting_limit_do_not_overflow_a_small_stack(self):
        def arrays(depth, leaf):
            return '{"type":"array","items":' * depth + leaf + "}" * depth

        self.assertIn("too deep", self.call("parse", parsed(arrays(100_000, '"int"')))["schemaError"])
        self.assertIn("normalized", self.call("parse", parsed(arrays(255, '"int"'))))
        self.assertEqual(len(self.compare(parsed(arrays(255, '"long"')), parsed(arrays(255, '"int"')))), 1)
        records = "".join('{"type":"record","name":"R%d","fields":[{"name":"f","type":' % level for level in range(85))
        self.assertIn("normalized", self.call("parse", parsed(records + '"int"' + "}]}" * 85)))
        for definition, payload in [
            (record(("next", ["null", "R"])), b"\2" * 63 + b"\0"),
            (record(("next", {"type": "array", "items": "R"})), b"\2" * 63 + b"\0" * 64),
        ]:
            self.assertIn("value", self.decode(parsed(definition), payload))
            self.assertIsNone(self.read_error(payload, definition, definition))
            self.assertIn("nested", self.decode(parsed(definition), b"\2" * 100_000)["payloadError"])

    def test_parsing_and_comparing_avro_schemas_takes_bounded_work_even_if_their_types_expand_exponentially(self):
        def chain(length, leaf, fields, **attributes):
            links = [record(("leaf", leaf, {"default": 0}), name="T0")] + [
                record(*((name, f"T{level - 1}", attributes) for name in fields), name=f"T{level}")
                for level in range(1, length)
            ]
            return links

        doubling = record(*((f"f{level}", link) for level, link in enumerate(chain(60, "int", "ab", default={}))))
        self.assertIn("too many values", self.call("parse", parsed(doubling))["schemaError"])
        self.assertIn("nested", self.call("parse", parsed(record(("a", "R", {"default": {}}))))["schemaError"])
        for length, fields in [(60, "ab"), (3000, "a")]:
            writer, reader = (
                parsed(f'"T{length - 1}"', references={"all": json.dumps(chain(length, leaf, fields))})
                for leaf in ("long", "int")
            )
            self.assertEqual([found["kind"] for found in self.compare(writer, reader)], ["TYPE_MISMATCH"])


class Fuzzing(AvroCase):
    rounds = 400

    def test_randomly_mutated_input_never_crashes_the_avro_parser_or_decoders(self):
        words = [
            '"',
            "{",
            "}",
            "[",
            "]",
            ",",
            "null",
            "-1",
            "1e999",
            "/*",
            '"default":{},',
            '"aliases":["a.R1"],',
            '"a.R1"',
            '"logicalType":"decimal","precision":2147483647,',
            '"size":0,',
            ".",
        ]
        numbers = [long(number) for number in (-1, 1, 2**31, 2**63 - 1, -(2**63), 9_999)] + [b"\x80"]
        accepted = 0
        for seed in range(self.rounds):
            generator = Generator(source := random.Random(seed))
            definition = generator.evolve(generator.record())
            subject, payload = parsed(definition), write(definition, generator.datum(definition))
            text = self.decode(subject, payload)["value"]
            for _ in range(8):
                self.decode(subject, mutate(source, payload, numbers))
                self.call("encode", subject, value=mutate(source, text, words))
                mutant = parsed(mutate(source, subject["text"], words), is_new=source.random() < 0.5)
                if canonical := self.call("parse", mutant).get("canonical"):
                    accepted += 1
                    self.assertEqual(
                        self.call("parse", {**mutant, "text": canonical}).get("canonical"), canonical, seed
                    )
                    self.compare(subject, mutant)
                    self.call("read", mutant, writer=subject, payload=base64.b64encode(payload).decode())
        self.assertGreater(accepted, self.rounds // 4)
