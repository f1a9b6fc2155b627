"""Protobuf schemas as Confluent's Java library prints them, and the imports that the library resolves by itself."""

import base64
import json
import os
import subprocess
import unittest

from google.protobuf import descriptor_pb2

from support import TEST_PROGRAMS
from support.clients import java_client
from support.cluster import Cluster
from support.schemas.protobuf_rewrites import SCHEMAS, message_option, proto2
from support.schemas.schema_registry import FAST_GROUPS, Rest, registry_port, wait_until

# The library's normalization changes the meaning of these schemas: it rounds numbers to three decimal places, drops the
# brackets of an extension, and reorders the constants of an enum although the first constant is the default.
NORMALIZED_WITH_LOSS = {"small floats", "extension in a path", "oneof and enum options"}
# The library keeps all options of these schemas when it converts them to a descriptor and back.
DERIVED_WITHOUT_LOSS = [
    "defaults",
    "string defaults",
    "reserved",
    "extension ranges",
    "extend blocks",
    "declaration order",
    "maps",
    "imports",
    "repeated import",
    "no syntax",
    "explicit defaults of options",
    "recent options",
    "metadata",
]
# These files come from libprotobuf 3.21, which does not have the fields and constants for editions.
OLDER_FILES = {"google/protobuf/descriptor.proto", "google/protobuf/api.proto", "google/protobuf/type.proto"}


def declarations(scope, prefix):
    """Yields the full name of each type in a file or a message, with its descriptor."""
    for enum in scope.enum_type:
        yield f"{prefix}.{enum.name}", enum
    for message in getattr(scope, "nested_type", None) or getattr(scope, "message_type", []):
        if not message.options.map_entry:
            yield f"{prefix}.{message.name}", message
            yield from declarations(message, f"{prefix}.{message.name}")


@unittest.skipIf(java_client.missing_prerequisite(), java_client.missing_prerequisite())
class ConfluentLibrary(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        command = java_client.command(os.path.join(TEST_PROGRAMS, "ProtobufLibrary"), "ProtobufForms")
        done = subprocess.run(
            command, input=json.dumps(list(SCHEMAS.values())).encode(), capture_output=True, timeout=300
        )
        assert done.returncode == 0, done.stderr.decode()
        output = json.loads(done.stdout)
        cls.forms, cls.built_in = dict(zip(SCHEMAS, output["forms"])), output["builtIn"]
        cls.rest = Rest(registry_port(1))
        cls.enterClassContext(Cluster(1, schema_registry_listeners=cls.rest.url, **FAST_GROUPS)).start(timeout=120)
        wait_until(cls.rest.is_up, "the registry")
        cls.rest.ok("PUT", "/config", {"compatibility": "NONE"})

    def post(self, path, schema, text=None):
        """Sends a schema with its references, and returns the ID in the response or the error."""
        references = []
        for name, content in schema["references"].items():
            self.rest.register(name, content, schemaType="PROTOBUF")
            references.append({"name": name, "subject": name, "version": 1})
        body = {"schemaType": "PROTOBUF", "schema": text or schema["text"], "references": references}
        status, response = self.rest.call("POST", path, body)
        return response["id"] if status == 200 else response

    def test_a_protobuf_schema_keeps_its_id_when_confluents_java_library_reprints_it(self):
        for number, (name, schema) in enumerate(SCHEMAS.items()):
            with self.subTest(name):
                original = self.post(f"/subjects/text-{number}/versions", schema)
                self.assertIsInstance(original, int)
                for path in "", "?normalize=true", "/versions":
                    self.assertEqual(
                        self.post(f"/subjects/text-{number}{path}", schema, self.forms[name]["canonical"]), original
                    )

    def test_a_protobuf_schema_has_the_same_id_whether_an_option_is_repeated_or_written_as_a_list(self):
        schema = SCHEMAS["repeated messages"]
        printed = self.post("/subjects/from-java/versions", schema, self.forms["repeated messages"]["canonical"])
        self.assertEqual(self.post("/subjects/from-a-file/versions", schema), printed)

    def test_a_normalized_lookup_finds_a_protobuf_schema_that_confluents_java_library_has_rewritten(self):
        for number, (name, schema) in enumerate(SCHEMAS.items()):
            forms = [] if name in NORMALIZED_WITH_LOSS or not self.forms[name]["normalized"] else ["normalized"]
            forms += ["derived"] if name in DERIVED_WITHOUT_LOSS else []
            original = self.post(f"/subjects/normalized-{number}/versions?normalize=true", schema)
            self.assertIsInstance(original, int, name)
            for form in forms:
                with self.subTest(name, form=form):
                    path = f"/subjects/normalized-{number}?normalize=true"
                    self.assertEqual(self.post(path, schema, self.forms[name][form]), original)

    def test_the_registry_accepts_the_map_entry_names_that_confluents_java_library_generates(self):
        self.assertIn("message m2xEntry", self.forms["maps"]["derived"])
        for form in "derived", "serialized":
            self.assertIsInstance(self.post("/subjects/maps/versions", SCHEMAS["maps"], self.forms["maps"][form]), int)

    def test_protobuf_schemas_whose_options_have_different_meanings_get_different_ids(self):
        options = [
            'tag: ["a", "b"]',
            'tag: ["b", "a"]',
            'tag: "a"',
            'tag: "ab"',
            "count: 10",
            "count: 010",
            "count: -10",
            "ratio: 0.0001",
            "ratio: 0.0002",
            "inner {}",
            "",
            "items { count: 1 flag: true }",
            "items { count: 1 } items { flag: true }",
            'text: "é"',
            'text: "e"',
        ]
        schemas = [message_option(f"option (info) = {{ {each} }};") for each in options]
        schemas += [proto2(f"enum E {{ {constants} }}") for constants in ("A = 0; B = 1;", "B = 1; A = 0;")]
        for path in "/subjects/distinct/versions", "/subjects/distinct-normalized/versions?normalize=true":
            self.assertEqual(len({self.post(path, schema) for schema in schemas}), len(schemas))

    def test_the_built_in_protobuf_imports_declare_the_same_fields_as_confluents_java_library(self):
        self.assertGreaterEqual(len(self.built_in), 30)
        for path, encoded in self.built_in.items():
            file = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(encoded))
            with self.subTest(path):
                types = [name for name, _ in declarations(file, file.package)]
                if path in OLDER_FILES:
                    types = [name for name in types if name.endswith((".Api", ".Type", ".FieldOptions"))]
                fields = "".join(f"optional .{name} f{number} = {number};" for number, name in enumerate(types, 1))
                root = {"schemaType": "PROTOBUF", "schema": f'import "{path}"; message M {{ {fields} }}'}
                subject = "import-" + path.replace("/", "-")
                self.rest.register(subject, root["schema"], schemaType="PROTOBUF")
                if not path.startswith("google/protobuf/"):
                    self.check_same_fields(subject, root, path, file)

    def check_same_fields(self, subject, root, path, file):
        """Compares the built-in file with the library's file through the registry's compatibility check.

        The library's fields become required, so that the check reports a field that only the library's file has.
        """
        file.syntax = "proto2"
        for _, message in declarations(file, file.package):
            for field in getattr(message, "field", []):
                if field.label == field.LABEL_OPTIONAL and not field.HasField("oneof_index"):
                    field.label = field.LABEL_REQUIRED
        file.ClearField("extension")
        self.rest.register(
            f"library-{subject}", base64.b64encode(file.SerializeToString()).decode(), schemaType="PROTOBUF"
        )
        self.rest.ok("PUT", f"/config/{subject}", {"compatibility": "FULL"})
        references = [{"name": path, "subject": f"library-{subject}", "version": 1}]
        response = self.rest.ok(
            "POST", f"/compatibility/subjects/{subject}/versions?findings=true", {**root, "references": references}
        )
        self.assertEqual(response["findings"], [])
