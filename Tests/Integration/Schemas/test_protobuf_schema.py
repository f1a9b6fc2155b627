"""Tests the Protobuf format against protoc and the official Python library, its compatibility rules and bad input."""

import base64
import json
import pathlib
import random
import subprocess
import tempfile

from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from google.protobuf.descriptor import FieldDescriptor

from support.schemas.protobuf_generator import EVERYTHING, WELL_KNOWN, random_file
from support.schemas.schema_scenarios import SchemaCase, mutate, schema


def of(text, **options):
    return schema("PROTOBUF", text, **options)


def proto3(body):
    return of(f'syntax = "proto3"; {body}')


def protoc(text):
    """Returns the file and its imports as protoc compiles them, or None if protoc rejects the file."""
    with tempfile.TemporaryDirectory() as directory:
        (pathlib.Path(directory) / "default").write_text(text)
        done = subprocess.run(
            ["protoc", "-I.", "-I/usr/include", "--include_imports", "-o/dev/stdout", "default"],
            cwd=directory,
            capture_output=True,
            timeout=120,
        )
    return None if done.returncode else list(descriptor_pb2.FileDescriptorSet.FromString(done.stdout).file)


def without_json_names(file):
    """Removes the JSON names, which protoc adds to every field."""

    def clear(scope):
        for field in list(getattr(scope, "field", [])) + list(scope.extension):
            field.ClearField("json_name")
        for nested in getattr(scope, "nested_type", None) or getattr(scope, "message_type", []):
            clear(nested)

    clear(file)
    return file


def first_message(text):
    """Returns the Python class of the file's first message."""
    pool = descriptor_pool.DescriptorPool()
    files = protoc(text)
    for file in files:
        pool.Add(file)
    prefix = files[-1].package + "." if files[-1].package else ""
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(prefix + files[-1].message_type[0].name))


def random_value(generator, field):
    limits = {
        FieldDescriptor.CPPTYPE_INT32: [-(2**31), -1, 0, 2**31 - 1],
        FieldDescriptor.CPPTYPE_UINT32: [0, 300, 2**32 - 1],
        FieldDescriptor.CPPTYPE_INT64: [-(2**63), -1, 0, 2**63 - 1],
        FieldDescriptor.CPPTYPE_UINT64: [0, 300, 2**64 - 1],
        FieldDescriptor.CPPTYPE_DOUBLE: [0.0, -1.5, 1e300, float("inf")],
        FieldDescriptor.CPPTYPE_BOOL: [False, True],
        FieldDescriptor.CPPTYPE_ENUM: [0, 1, -1],
    }
    texts = [b"", b"\xff\xfe\x00?"] if field.type == FieldDescriptor.TYPE_BYTES else ["", 'é"😀']
    return generator.choice(limits.get(field.cpp_type, texts))


def fill(generator, message, depth):
    for field in message.DESCRIPTOR.fields:
        if generator.random() < 0.4 or (field.message_type and not depth):
            continue
        target = getattr(message, field.name)
        if field.message_type and field.message_type.GetOptions().map_entry:
            key, value = field.message_type.fields
            if value.message_type:
                fill(generator, target[random_value(generator, key)], depth - 1)
            else:
                target[random_value(generator, key)] = random_value(generator, value)
        elif field.message_type:
            fill(generator, target.add() if field.is_repeated else target, depth - 1)
        elif field.is_repeated:
            target.extend(random_value(generator, field) for _ in range(3))
        else:
            setattr(message, field.name, random_value(generator, field))
    return message


class AgreementWithProtoc(SchemaCase):
    def parse(self, text):
        response = self.call("parse", of(text))
        self.assertIn("canonical", response, text)
        return response

    def descriptor(self, text):
        return without_json_names(
            descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(self.parse(text)["serialized"]))
        )

    def test_the_canonical_protobuf_text_keeps_everything_except_comments(self):
        self.assertEqual(self.parse(EVERYTHING.replace(";\n", "; // comment\n\n"))["canonical"], EVERYTHING)
        self.assertEqual(self.descriptor(EVERYTHING), without_json_names(protoc(EVERYTHING)[-1]))

    def test_random_proto_files_compile_to_the_same_descriptors_that_protoc_produces(self):
        generator = random.Random(1)
        for text in [random_file(generator) for _ in range(25)]:
            self.assertEqual(self.descriptor(text), without_json_names(protoc(text)[-1]))
            parsed = self.parse(text)
            self.assertEqual(self.parse(parsed["canonical"])["canonical"], parsed["canonical"])
            for form in ("canonical", "normalized", "serialized"):
                self.assertEqual(self.parse(parsed[form])["normalized"], parsed["normalized"])
            decompiled = self.parse(parsed["serialized"])["canonical"]
            self.assertEqual(self.parse(decompiled)["canonical"], decompiled)
            self.assertEqual(self.compare(of(text), of(decompiled)), [])

    def test_a_mutated_proto_file_is_accepted_if_and_only_if_protoc_accepts_it(self):
        generator = random.Random(2)
        for _ in range(150):
            text = mutate(generator, random_file(generator), [" ", "{", "}", "0", ".", '"', "repeated ", "/*", "-"])
            self.assertEqual("canonical" in self.call("parse", of(text)), protoc(text) is not None, text)

    def test_random_protobuf_records_are_encoded_exactly_as_googles_protobuf_library_encodes_them(self):
        generator = random.Random(3)
        for text in [random_file(generator) for _ in range(20)]:
            message_class = first_message(text)
            for _ in range(5):
                self.check_encodings(text, fill(generator, message_class(), 2))

    def test_protobuf_well_known_types_use_their_special_json_mappings(self):
        message_class = first_message(WELL_KNOWN)
        value = {
            "a": {"@type": "type.googleapis.com/M", "w": "7"},
            "d": "-0.000001500s",
            "m": "a.fooBar,b",
            "s": {"x": [None, 1.5, "a", {"y": True}]},
            "t": ["1969-12-31T23:59:59.250Z", "0001-01-01T02:00:00+01:00"],
            "w": "0",
        }
        self.check_encodings(
            WELL_KNOWN,
            json_format.ParseDict(value, message_class(), descriptor_pool=message_class.DESCRIPTOR.file.pool),
        )

    def check_encodings(self, text, message):
        expected = json_format.MessageToDict(
            message, always_print_fields_with_no_presence=True, descriptor_pool=message.DESCRIPTOR.file.pool
        )
        self.assertEqual(json.loads(self.decode(of(text), b"\0" + message.SerializeToString())["value"]), expected)
        payload = base64.b64decode(self.call("encode", of(text), value=json.dumps(expected))["payload"])
        self.assertEqual(type(message).FromString(payload[1:]), message)

    def test_protobuf_map_entry_types_have_a_message_index_only_if_the_schema_was_registered_as_a_descriptor(self):
        text = 'syntax = "proto3"; message A {} message B { map<string, string> m = 1; message C { int32 c = 1; } }'
        decompiled = self.parse(self.parse(text)["serialized"])["canonical"]
        self.assertEqual(self.decode(of(text), b"\x04\x02\x00\x08\x07"), {"value": '{"c":7}'})
        self.assertEqual(self.decode(of(decompiled), b"\x04\x02\x02\x08\x07"), {"value": '{"c":7}'})

    def test_a_proto_file_needs_no_schema_reference_for_built_in_imports_or_undeclared_options(self):
        self.parse("""syntax = "proto3"; import "google/type/money.proto"; import "confluent/type/decimal.proto";
            import "validate/validate.proto";
            message M { google.type.Money m = 1 [(validate.rules).message.required = true];
            confluent.type.Decimal d = 2; }""")


class Compatibility(SchemaCase):
    # Each entry has the writer's fields, the reader's fields and the expected kind of incompatibility.
    CHANGES = [
        ("int32 a = 1;", "int64 b = 1; string c = 2;", None),
        ("string a = 1; int32 b = 2;", "repeated bytes a = 1;", None),
        ("int32 a = 1;", "E a = 1;", None),
        ("int32 a = 1;", "oneof o { int32 a = 1; int32 b = 2; }", None),
        ("oneof o { int32 a = 1; int32 b = 2; }", "int32 a = 1; oneof o { int32 b = 2; }", None),
        ("int32 a = 1;", "string a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("float a = 1;", "double a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("map<string, int32> a = 1;", "map<string, sint32> b = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("string a = 1;", "N a = 1;", "FIELD_KIND_CHANGED"),
        ("N a = 1;", "M a = 1;", "FIELD_NAMED_TYPE_CHANGED"),
        ("repeated int32 a = 1;", "optional int32 a = 1;", "FIELD_NUMERIC_LABEL_CHANGED"),
        ("message Inner {}", "", "MESSAGE_REMOVED"),
        ("oneof o { int32 a = 1; int32 b = 2; }", "oneof o { int32 b = 2; }", "ONEOF_FIELD_REMOVED"),
        ("oneof o { int32 a = 1; int32 b = 2; }", "oneof renamed { int32 b = 2; }", "ONEOF_FIELD_REMOVED"),
        (
            "oneof o { int32 a = 1; } oneof p { int32 b = 2; }",
            "oneof q { int32 a = 1; int32 b = 2; }",
            "FIELD_MOVED_TO_EXISTING_ONEOF",
        ),
        ("int32 a = 1; int32 b = 2;", "oneof o { int32 a = 1; int32 b = 2; }", "MULTIPLE_FIELDS_MOVED_TO_ONEOF"),
        (
            "int32 a = 1; oneof o { int32 b = 2; }",
            "oneof o { int32 a = 1; int32 b = 2; }",
            "FIELD_MOVED_TO_EXISTING_ONEOF",
        ),
    ]
    # Decoding cannot reveal these incompatibilities, because the reader skips the field or never receives the message.
    INVISIBLE = ["MESSAGE_REMOVED", "ONEOF_FIELD_REMOVED", "FIELD_NAMED_TYPE_CHANGED"]

    def test_each_incompatible_protobuf_change_is_reported_with_an_example_record_that_would_be_misread(self):
        for old, new, kind in self.CHANGES:
            writer, reader = (
                proto3(f"message M {{ {body} }} message N {{ int32 n = 9; }} enum E {{ Z = 0; }}")
                for body in (old, new)
            )
            found = self.compare(writer, reader)
            self.assertEqual([entry["kind"] for entry in found], [kind] if kind else [], (old, new))
            if kind and kind not in self.INVISIBLE:
                payload = self.call("encode", writer, value=found[0]["example"])["payload"]
                self.assertIn("payloadError", self.call("read", reader, writer=writer, payload=payload), kind)
                self.assertEqual(self.call("read", writer, writer=writer, payload=payload), {})

    def test_changing_a_required_field_the_package_or_an_imported_type_of_a_protobuf_schema_is_incompatible(self):
        optional, required = of("message M {}"), of("message M { required int32 a = 1; }")
        root = 'syntax = "proto3"; import "d.proto"; message M { D d = 1; }'
        old, new = (
            of(root, references={"d.proto": f"message D {{ optional {kind} x = 1; }}"}) for kind in ("bool", "bytes")
        )
        pairs = [(optional, required), (required, optional), (optional, of("package p; message M {}")), (old, new)]
        self.assertEqual(
            [self.compare(*pair)[0]["kind"] for pair in pairs],
            ["REQUIRED_FIELD_ADDED", "REQUIRED_FIELD_REMOVED", "PACKAGE_CHANGED", "FIELD_SCALAR_KIND_CHANGED"],
        )

    def test_changing_the_scale_of_a_protobuf_decimal_is_reported_as_a_warning(self):
        old, new = (
            proto3(f"""import "confluent/meta.proto"; import "confluent/type/decimal.proto"; message M {{
            confluent.type.Decimal price = 1 [(confluent.field_meta) = {{
            params: [{{ key: "scale", value: "{scale}" }}] }}]; }}""")
            for scale in (2, 4)
        )
        self.assertEqual(self.compare(old, new), [])
        self.assertIn("scale 2", self.compare(old, new, severity="warning")[0]["description"])


class HostileInput(SchemaCase):
    def test_an_invalid_protobuf_schema_is_rejected_with_an_error_that_names_the_cause(self):
        cases = [
            ("message M { int32 a = 1 }", "line 1"),
            ("message M {" * 100_000, "levels deep"),
            ("message M { ! }" + "message M { ! }; " * 50_000, "line 1"),
            ("option (a) = {" + "a <" * 100_000, "levels deep"),
            (f"message {'M' * 600} {{}}", "longer than"),
            ("message M {" + "".join(f"reserved {number};" for number in range(1, 9000)) + "}", "ranges"),
            ('import "d.proto"; message M { optional D d = 1; }', '"d.proto" is not among'),
            ('import "default"; message M { optional D d = 1; }', "not defined"),
            ('edition = "2023";', "editions"),
            ("AAAA", "neither"),
            (" " * 5_000_000, "larger than"),
        ]
        for text, cause in cases:
            self.assertIn(cause, self.call("parse", of(text)).get("schemaError", ""))

    def test_deeply_nested_protobuf_options_do_not_overflow_the_stack_of_libprotobuf(self):
        head = (
            'syntax = "proto2"; import "google/protobuf/descriptor.proto";'
            "message M0 { optional M0 o = 1; optional int32 i = 2; optional M1 next = 3; }"
            "extend google.protobuf.FileOptions { optional M0 x = 5000; }"
        )
        short = head + "message M1 {}"
        chain = "".join(f"message M{n} {{ optional M{n + 1} next = 1; }}" for n in range(1, 30_000))

        def descriptor_with_option(value):
            file = descriptor_pb2.FileDescriptorProto.FromString(
                base64.b64decode(self.call("parse", of(short))["serialized"])
            )
            file.options.uninterpreted_option.add(aggregate_value=value).name.add(name_part="x", is_extension=True)
            return base64.b64encode(file.SerializeToString()).decode()

        cases = [
            (short + ("option (x)" + ".o" * 40_000 + ".i = 1;") * 2, "parts"),
            (short + "option (y) = 1;" * 201, "200 options"),
            (short + "option (x) = {" + "o < ]" * 100 + "};", "levels deep"),
            (head + chain + "message M30000 {} option (x) = {};", "4000 messages"),
            (descriptor_with_option("o {" * 100_000 + "}" * 100_000), "levels deep"),
            (descriptor_with_option("o { # }\n" * 100_000 + "}" * 100_000), "levels deep"),
        ]
        for text, cause in cases:
            self.assertIn(cause, self.call("parse", of(text)).get("schemaError", ""))

    def test_a_protobuf_payload_that_exceeds_a_decoding_limit_is_rejected(self):
        recursive = proto3("message M { M m = 1; string s = 2; }")
        nested = b""
        for _ in range(70):
            nested = b"\x0a" + bytes([len(nested) & 127 | 128, len(nested) >> 7]) + nested
        wide = proto3(
            "message M { repeated M m = 1; " + "".join(f"int32 {'f' * 400}{n} = {n};" for n in range(2, 500)) + "}"
        )
        cases = [
            (recursive, b"\0\x12\xff\xff\xff\xff\xff\xff\xff\xff\x7f", "remain"),
            (recursive, b"\0" + nested, "levels deep"),
            (recursive, b"\0" + b"\x1b" * 100_000, "levels deep"),
            (recursive, b"\0\x12\x01\xff", "UTF-8"),
            (recursive, b"\xfe\xff\xff\xff\x0f\x00\x00", "indexes"),
            (recursive, b"\x01", "indexes"),
            (recursive, b"", "ends"),
            (wide, b"\0" + b"\x0a\x00" * 50_000, "size limit"),
        ]
        for subject, payload, cause in cases:
            self.assertIn(cause, self.decode(subject, payload).get("payloadError", ""))

    def test_randomly_mutated_input_never_crashes_the_protobuf_parser_or_decoder(self):
        generator = random.Random(4)
        descriptor = base64.b64decode(self.call("parse", of(EVERYTHING))["serialized"])
        value = '{"a":{"@type":"x/M","d":"1.5s"},"m":"a","s":{"x":[1,"a"]},"t":["2026-01-31T00:00:00.5+01:00"],"w":1}'
        payload = base64.b64decode(self.call("encode", of(WELL_KNOWN), value=value)["payload"])
        single_bytes = [bytes([byte]) for byte in range(256)]
        characters = list("{}[]<>:,;\"'\\-09.é") + ["9" * 19]
        for _ in range(300):
            self.call("compare", of(mutate(generator, EVERYTHING, characters)), writer=of(EVERYTHING))
            changed = bytearray(descriptor)
            changed[generator.randrange(len(changed))] = generator.randrange(128)
            self.call("parse", of(base64.b64encode(changed).decode()))
        for _ in range(1500):
            self.decode(of(WELL_KNOWN), mutate(generator, payload, single_bytes))
            self.call("encode", of(WELL_KNOWN), value=mutate(generator, value, characters))
