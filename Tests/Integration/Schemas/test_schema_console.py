"""Tests the console producers and consumers for schemas against Confluent's Python serializers."""

import json
import os
import subprocess

from support.cluster import BINARY, run
from support.connect.standalone_worker import TopicReader
from support.pages import play
from support.schemas.serde_scenarios import ORDER, ORDER_SCHEMAS, REGISTRY_URL, RegistryCase, as_text

TOOLS = {"avro": "avro", "protobuf": "protobuf", "json": "json-schema"}
# The JSON form of the order in each format, as the tools read and print it.
LINES = {
    "avro": {**ORDER, "note": {"string": "é"}},
    "json": {**ORDER, "note": "é"},
    "protobuf": {**ORDER, "id": str(ORDER["id"]), "note": "é"},
}


class ConsoleTools(RegistryCase):
    def setUp(self):
        self.reader = TopicReader(self.cluster)
        self.addCleanup(self.reader.close)

    def tool(self, name, topic, *flags, input=None, check=True, binary=BINARY, **properties):
        run("topics", "--bootstrap-server", self.cluster.bootstrap, "--create", "--if-not-exists", "--topic", topic)
        settings = {"schema_registry_url": REGISTRY_URL, **properties}
        words = [word for key, value in settings.items() for word in ("--property", f"{key.replace('_', '.')}={value}")]
        return run(
            *name.split(),
            "--bootstrap-server",
            self.cluster.bootstrap,
            "--topic",
            topic,
            *flags,
            *words,
            input=input,
            check=check,
            timeout=180,
            binary=binary,
        )

    def consume(self, name, topic, count, *flags, **more):
        return self.tool(name, topic, "--from-beginning", "--max-messages", str(count), *flags, **more)

    def test_the_schema_console_tools_exchange_records_with_confluents_python_serializers(self):
        for kind, prefix in TOOLS.items():
            self.tool(
                f"{prefix}-console-producer",
                kind,
                input=json.dumps(LINES[kind]),
                value_schema=as_text(ORDER_SCHEMAS[kind]),
            )
            [ours] = [record.value() for record in self.reader.read(kind)]
            self.assertEqual(self.python_read(kind, kind, ours), LINES["json" if kind == "avro" else kind])
            schema_id = self.latest(f"{kind}-value").schema_id
            self.send(kind, self.python_write(kind, kind, schema_id, LINES["json"]), None)
            printed = self.consume(f"{prefix}-console-consumer", kind, 3).stdout.splitlines()
            self.assertEqual([json.loads(line) for line in printed], [LINES[kind], LINES[kind], None])

    def test_the_console_producer_and_consumer_accept_the_options_of_confluents_avro_console_tools(self):
        self.register("color", "avro", {"type": "enum", "name": "Color", "symbols": ["RED"]})
        path = os.path.join(self.cluster.directory, "value.avsc")
        with open(path, "w") as file:
            file.write('{"type": "array", "items": "Color"}')
        formatter = "io.confluent.kafka.formatter."
        self.tool(
            "console-producer",
            "keyed",
            "--line-reader",
            formatter + "AvroMessageReader",
            input='7|["RED"]\n8|NULL\n',
            parse_key="true",
            key_separator="|",
            null_marker="NULL",
            key_schema='"int"',
            value_schema_file=path,
            value_refs='[{"name": "Color", "subject": "color", "version": 1}]',
        )
        key, value = (self.latest(f"keyed-{part}").schema_id for part in ("key", "value"))
        printed = self.consume(
            "console-consumer",
            "keyed",
            2,
            "--formatter",
            formatter + "AvroMessageFormatter",
            print_key="true",
            print_schema_ids="true",
            schema_id_separator=":",
        )
        self.assertEqual(printed.stdout, f'7:{key}\t["RED"]:{value}\n8:{key}\tnull:null\n')

        serializers = "org.apache.kafka.common.serialization."
        script = os.path.join(self.cluster.directory, "kafka-avro-console-producer")
        os.symlink(BINARY, script)
        self.tool(
            "",
            "plain-key",
            binary=script,
            input="k\t[]\n",
            parse_key="true",
            value_schema_id=value,
            key_serializer=serializers + "StringSerializer",
        )
        printed = self.consume(
            "avro-console-consumer",
            "plain-key",
            1,
            "--key-deserializer",
            serializers + "StringDeserializer",
            print_key="true",
        )
        self.assertEqual(printed.stdout, "k\t[]\n")
        printed = self.consume(
            "console-consumer",
            "plain-key",
            1,
            "--value-deserializer",
            "io.confluent.kafka.serializers.KafkaAvroDeserializer",
        )
        self.assertEqual(printed.stdout, "[]\n")

    def test_the_protobuf_console_producer_writes_the_selected_message_type_of_the_latest_schema_version(self):
        self.register("named-value", "protobuf", 'syntax = "proto3"; message A {} message B { int32 n = 1; }')
        self.tool(
            "protobuf-console-producer",
            "named",
            input='{"n": 5}\n',
            use_latest_version="true",
            value_schema_full_name="B",
        )
        self.assertEqual(self.python_read("protobuf", "named", self.reader.read("named")[0].value(), "B"), {"n": 5})

    def test_the_avro_console_tools_report_the_line_number_or_offset_of_invalid_input(self):
        done = self.tool(
            "avro-console-producer", "invalid", input='{"int": 1}\n2\n', value_schema='["null", "int"]', check=False
        )
        self.assertEqual((done.returncode, len(self.reader.read("invalid"))), (1, 1))
        self.assertRegex(done.stderr, 'line number 2.*name its branch, as in {"int"')
        self.assertIn("value.schema", self.tool("avro-console-producer", "invalid", input="", check=False).stderr)
        self.send("invalid", b"plain", self.reader.read("invalid")[0].value())
        done = self.consume("avro-console-consumer", "invalid", 3, check=False, print_offset="true")
        self.assertEqual((done.returncode, done.stdout), (1, 'Offset:0\t{"int":1}\n'))
        self.assertRegex(done.stderr, "offset 1 .*magic byte")
        self.assertEqual(
            self.consume("avro-console-consumer", "invalid", 3, "--skip-message-on-error").stdout, '{"int":1}\n' * 2
        )

    def test_the_commands_in_the_serdes_guide_print_the_documented_record(self):
        [block] = play("docs/schema-serdes.md")
        script = block.script.replace("localhost:9092", self.cluster.bootstrap).replace(
            "http://localhost:8081", REGISTRY_URL
        )
        done = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", f'martlet() {{ "{BINARY}" "$@"; }}\n{script}'],
            capture_output=True,
            text=True,
            timeout=180,
            stdin=subprocess.DEVNULL,
        )
        self.assertEqual(done.stdout.splitlines()[-1:], block.output, done.stderr)
