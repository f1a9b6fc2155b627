"""Tests the schema registry's REST API, its handling of bad input, and the `martlet schemas` tool."""

import json
import os
import random
import tempfile
import unittest

from confluent_kafka import Producer

from support.cluster import Cluster, run
from support.schemas.schema_registry import FAST_GROUPS, Rest, record_schema, registry_port, wait_until

OPTIONAL = {"name": "note", "type": ["null", "string"], "default": None}


class RegistryInBroker(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.rest = Rest(registry_port(1))
        cls.cluster = Cluster(1, schema_registry_listeners=cls.rest.url, **FAST_GROUPS)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()
        wait_until(cls.rest.is_up, "the registry")


class RestAPI(RegistryInBroker):
    def test_an_identical_schema_has_the_same_id_and_guid_in_every_subject(self):
        schema = record_schema("Same", "a")
        first = self.rest.ok("POST", "/subjects/same-1/versions", {"schema": schema})
        self.assertEqual(self.rest.register("same/2", " " + schema), first["id"])
        self.assertEqual(self.rest.ok("GET", f"/schemas/ids/{first['id']}/subjects"), ["same-1", "same/2"])
        self.assertEqual(self.rest.ok("GET", f"/schemas/guids/{first['guid']}")["schema"], first["schema"])
        self.assertEqual(
            self.rest.ok("GET", f"/schemas/guids/{first['guid']}/ids"), [{"context": ".", "id": first["id"]}]
        )
        self.assertEqual(self.rest.ok("POST", "/subjects/same%2F2", {"schema": schema})["version"], 1)

    def test_the_error_for_an_incompatible_schema_includes_the_field_an_example_record_and_a_fix(self):
        self.rest.register("rejected", record_schema("R", "a"))
        status, body = self.rest.call(
            "POST", "/subjects/rejected/versions", {"schema": record_schema("R", "a", "email")}
        )
        self.assertEqual((status, body["error_code"]), (409, 409))
        self.assertRegex(
            body["message"], r"READER_FIELD_MISSING_DEFAULT_VALUE.*email.*example:'\{\"a\":.*suggestion:'.*default"
        )

    def test_the_compatibility_level_determines_which_schema_changes_the_registry_accepts(self):
        versions = [
            record_schema("L", "a"),
            record_schema("L", {"name": "a", "type": "string", "default": ""}),
            record_schema("L", OPTIONAL),
        ]
        # Each candidate of a transitive level is compatible with the latest version, but not with an earlier version.
        for level, candidate, expected in [
            ("BACKWARD", record_schema("L", {"name": "a", "type": "int", "default": 0}), True),
            ("BACKWARD_TRANSITIVE", record_schema("L", {"name": "a", "type": "int", "default": 0}), False),
            ("FORWARD", record_schema("L", "b"), True),
            ("FORWARD_TRANSITIVE", record_schema("L", "b"), False),
            ("FULL", record_schema("L", "b"), False),
            ("FULL", record_schema("L"), True),
            ("FULL_TRANSITIVE", record_schema("L"), False),
            ("NONE", '"int"', True),
        ]:
            with self.subTest(level):
                self.rest.ok("PUT", "/config/levels", {"compatibility": "NONE"})
                for version in versions:
                    self.rest.register("levels", version)
                self.rest.ok("PUT", "/config/levels", {"compatibility": level})
                result = self.rest.ok("POST", "/compatibility/subjects/levels/versions", {"schema": candidate})
                self.assertEqual(result, {"is_compatible": expected})

    def test_the_id_of_a_schema_is_not_reused_after_the_schema_is_permanently_deleted(self):
        first = self.rest.register("gone", record_schema("Gone", "a"))
        reference = [{"name": "Gone", "subject": "gone", "version": 1}]
        self.rest.register("gone-user", record_schema("User", {"name": "g", "type": "Gone"}), references=reference)
        self.assertEqual(self.rest.error("DELETE", "/subjects/gone"), 42206)
        self.rest.ok("DELETE", "/subjects/gone-user/versions/latest")
        self.assertEqual(self.rest.error("DELETE", "/subjects/gone?permanent=true"), 40405)
        self.assertEqual(self.rest.ok("DELETE", "/subjects/gone"), [1])
        self.assertEqual(self.rest.error("DELETE", "/subjects/gone"), 40404)
        self.rest.ok("GET", f"/schemas/ids/{first}")
        self.assertEqual(self.rest.ok("DELETE", "/subjects/gone?permanent=true"), [1])
        self.assertEqual(self.rest.error("GET", f"/schemas/ids/{first}"), 40403)
        self.assertGreater(self.rest.register("gone", record_schema("Gone", "a")), first + 1)

    def test_importing_a_schema_with_an_id_advances_the_id_counter_only_in_the_schemas_own_context(self):
        self.rest.ok("PUT", "/contexts/.imported/mode", {"mode": "IMPORT"})
        self.assertEqual(self.rest.register(":.imported:s", '"int"', id=500, version=7), 500)
        self.assertEqual(
            self.rest.error("POST", "/subjects/:.imported:t/versions", {"schema": '"long"', "id": 500}), 42205
        )
        self.rest.ok("PUT", "/mode/:.imported:", {"mode": "READWRITE"})
        self.assertEqual(
            self.rest.ok("POST", "/contexts/.imported/subjects/s/versions", {"schema": '"long"'})["id"], 501
        )
        self.assertEqual(self.rest.ok("GET", "/subjects/:.imported:s/versions"), [7, 8])
        self.assertEqual(self.rest.register(":.other:s", '"long"'), 1)
        self.assertEqual(self.rest.error("DELETE", "/contexts/.imported"), 42211)
        self.rest.ok("PUT", "/mode/:.imported:", {"mode": "READONLY"})
        self.assertEqual(self.rest.error("POST", "/subjects/:.imported:s/versions", {"schema": '"double"'}), 42205)
        self.assertEqual(self.rest.register(":.imported:s", '"long"'), 501, "serializers still start")

    def test_a_schema_registered_through_an_alias_gets_the_metadata_and_rules_of_the_target_subject(self):
        rule = {"name": "positive", "kind": "CONDITION", "mode": "WRITE", "type": "CEL", "expr": "message > 0"}
        self.rest.ok(
            "PUT",
            "/config/contract",
            {
                "defaultMetadata": {"properties": {"owner": "a", "tier": "1"}},
                "overrideRuleSet": {"domainRules": [rule]},
            },
        )
        self.rest.ok("PUT", "/config/nickname", {"alias": "contract"})
        self.rest.register("nickname", '"int"', metadata={"properties": {"owner": "b"}})
        found = self.rest.ok("GET", "/subjects/contract/metadata?key=owner&value=b")
        self.assertEqual(found["metadata"], {"properties": {"owner": "b", "tier": "1"}})
        self.assertEqual(found["ruleSet"], {"domainRules": [{**rule, "disabled": False}]})
        broken = {"schema": '"int"', "ruleSet": {"migrationRules": [rule]}}
        self.assertEqual(self.rest.error("POST", "/subjects/contract/versions", broken), 42210)


class BadInput(RegistryInBroker):
    def test_the_registry_rejects_each_invalid_request_with_the_matching_error_code(self):
        path = "/subjects/bad/versions"
        missing = [{"name": "X", "subject": "missing", "version": 1}]
        for code, method, target, body in [
            (400, "POST", path, b"{"),
            (400, "POST", path, b"[" * 100_000),
            (400, "POST", path, b'{"schema":"\xff"}'),
            (422, "POST", path, {"schema": '"int"', "id": 2**31}),
            (422, "POST", path, {"schema": {}}),
            (42201, "POST", path, {}),
            (42201, "POST", path, {"schema": "[" * 500_000}),
            (42201, "POST", path, {"schema": '"int"', "schemaType": "XML"}),
            (42201, "POST", path, {"schema": '"X"', "references": missing}),
            (42201, "POST", path, {"schema": "message A {" * 50_000, "schemaType": "PROTOBUF"}),
            (42201, "POST", path, {"schema": '{"$ref":"http://127.0.0.1:1/x"}', "schemaType": "JSON"}),
            (42209, "POST", path, {"schema": " " * 1_000_001}),
            (42209, "POST", path, {"schema": " " * 20_000_000}),
            (42209, "POST", path, {"schema": '"int"', "metadata": {"properties": {"a": "x" * 2_000_000}}}),
            (42208, "POST", "/subjects/a%00b/versions", {"schema": '"int"'}),
            (42202, "GET", "/subjects/bad/versions/99999999999", None),
            (40403, "GET", "/schemas/ids/-2147483648", None),
            (40403, "GET", "/schemas/guids/x", None),
            (42203, "PUT", "/config", {"compatibility": "x"}),
            (42204, "PUT", "/mode", {"mode": "x"}),
            (404, "GET", "/associations/resources/-/t", None),
            (405, "PATCH", "/subjects", None),
        ]:
            with self.subTest(target=target, body=str(body)[:60]):
                self.assertEqual(self.rest.error(method, target, body), code)

    def test_registration_fails_if_imported_schemas_have_a_reference_cycle_or_have_used_the_highest_version(self):
        def schema(number, target=None):
            references = [{"name": target, "subject": target, "version": 1}] if target else []
            return {"schema": '{"title":"%d"}' % number, "schemaType": "JSON", "references": references, "id": number}

        self.rest.ok("PUT", "/mode/:.cycle:", {"mode": "IMPORT"})
        self.rest.ok("POST", "/subjects/:.cycle:a/versions", schema(1))
        self.rest.ok("POST", "/subjects/:.cycle:a/versions", {**schema(2, "a"), "version": 1})
        self.assertEqual(self.rest.error("POST", "/subjects/:.cycle:b/versions", schema(3, "a")), 42201)
        self.rest.ok("POST", "/subjects/:.cycle:c/versions", {**schema(2**31 - 1), "version": 2**31 - 1})
        self.rest.ok("DELETE", "/mode/:.cycle:")
        self.assertEqual(self.rest.error("POST", "/subjects/:.cycle:c/versions", {"schema": '"int"'}), 42205)
        self.assertEqual(self.rest.register(":.cycle:d", '"int"'), 3, "an import does not use up the IDs")

    def test_a_subject_name_with_two_context_prefixes_cannot_be_used_to_write_to_another_context(self):
        first = self.rest.register(":.victim:s", '"int"')
        self.assertEqual(self.rest.error("POST", "/subjects/:.::.victim:s/versions", {"schema": '"string"'}), 42208)
        self.assertEqual(self.rest.error("PUT", "/mode/:.::.victim:", {"mode": "READONLY"}), 42208)
        self.assertEqual(self.rest.error("PUT", "/config/:.::.:", {"compatibility": "NONE"}), 42208)
        self.assertEqual(self.rest.ok("GET", "/subjects/:.victim:s/versions/1")["id"], first)

    def test_listing_all_schemas_does_not_inline_their_referenced_schemas(self):
        self.rest.register(":.list:inner", record_schema("Inner", "a"))
        self.rest.register(
            ":.list:outer",
            record_schema("Outer", {"name": "i", "type": "Inner"}),
            references=[{"name": "Inner", "subject": "inner", "version": 1}],
        )
        path = "/contexts/.list/schemas"
        self.assertEqual(self.rest.ok("GET", path + "?format=resolved"), self.rest.ok("GET", path))

    def test_duplicate_schema_references_count_towards_the_limit_on_references(self):
        self.rest.register("leaf", '"int"')
        self.rest.register("hub", '"int"', references=[{"name": "n", "subject": "leaf", "version": 1}] * 500)
        references = [{"name": f"n{number}", "subject": "hub", "version": 1} for number in range(200)]
        status, body = self.rest.call("POST", "/subjects/fan/versions", {"schema": '"int"', "references": references})
        self.assertEqual((status, "references in total" in body["message"]), (422, True))

    def test_random_requests_to_the_registry_cause_no_server_error(self):
        generator = random.Random(int(os.environ.get("MARTLET_FUZZ_SEED", 1)))
        names = [
            "schema",
            "schemaType",
            "references",
            "metadata",
            "ruleSet",
            "id",
            "version",
            "mode",
            "alias",
            "name",
            "subject",
            "properties",
            "tags",
            "domainRules",
            "compatibility",
            "defaultMetadata",
            "normalize",
        ]
        atoms = [None, True, 0, 1, -1, 2**63, 1e300, "", "a", ":.", '"int"', '"long"', "{}", "JSON", "IMPORT", "FULL"]

        def value(depth):
            kind = generator.randrange(4) if depth else 0
            if kind < 2:
                return generator.choice(atoms)
            return [value(depth - 1)] if kind == 2 else {name: value(depth - 1) for name in generator.sample(names, 4)}

        paths = [
            "/subjects/S",
            "/subjects/S/versions",
            "/subjects/S/versions/N",
            "/subjects/S/versions/N/referencedby",
            "/compatibility/subjects/S/versions/N",
            "/config/S",
            "/mode/S",
            "/schemas",
            "/schemas/ids/N/versions",
        ]
        for _ in range(int(os.environ.get("MARTLET_FUZZ_REQUESTS", 500))):
            number = generator.choice(["1", "2", "latest", "-1", "0", "-9223372036854775808", "9223372036854775807"])
            path = generator.choice(paths).replace("S", generator.choice(["a", "b", "%E2%80%8F"])).replace("N", number)
            query = "&".join(
                f"{name}={generator.choice(['true', number])}"
                for name in generator.sample(
                    ["deleted", "permanent", "offset", "limit", "format", "force", "verbose", "subjectPrefix"], 3
                )
            )
            body = {"schema": '"int"', **{name: value(3) for name in generator.sample(names, generator.randrange(3))}}
            method = generator.choice(["GET", "POST", "POST", "PUT", "DELETE"])
            status, result = self.rest.call(method, f"/contexts/.fuzz{path}?{query}", body)
            self.assertLess(status, 500, (method, path, query, body, result))


class SchemasTool(RegistryInBroker):
    def schemas(self, *arguments, schema=None, check=True):
        with tempfile.NamedTemporaryFile("w", suffix=".avsc") as file:
            file.write(schema or "")
            file.flush()
            return run("schemas", *arguments, *[file.name] * bool(schema), "--url", self.rest.url, check=check)

    def test_every_subcommand_of_martlet_schemas_supports_a_schema_with_references(self):
        self.schemas("register", "--subject", "address", schema=record_schema("Address", "city"))
        user = record_schema("User", {"name": "home", "type": "Address"})
        done = self.schemas("register", "--topic", "users", "--reference", "Address=address", schema=user)
        self.assertRegex(done.stdout, r"^Registered users-value version 1 with ID \d+\.\n$")
        self.assertRegex(self.schemas("list").stdout, r"(?m)^users-value +1 +\d+ +AVRO$")
        self.assertEqual(json.loads(self.schemas("get", "--subject", "users-value").stdout), json.loads(user))
        for word in "check", "register":
            done = self.schemas(
                word, "--subject", "address", schema=record_schema("Address", "city", "zip"), check=False
            )
            self.assertEqual(done.returncode, 1)
            self.assertRegex(done.stdout + done.stderr, r'(?s)not compatible.*zip.*Example.*\{"city":.*Fix: ')

    def test_the_schemas_check_command_fails_for_a_missing_subject_unless_new_subjects_are_allowed(self):
        self.rest.register("payments-value", '"int"')
        for subject in "paymnets-value", "payments":
            done = self.schemas("check", "--subject", subject, schema='"int"', check=False)
            self.assertEqual((done.returncode, done.stdout), (1, ""))
            self.assertRegex(
                done.stderr, f"{subject} does not exist.\nDid you mean payments-value.\n.*--allow-new-subject"
            )
        new = ["check", "--subject", "refunds-value", "--allow-new-subject"]
        self.assertIs(json.loads(self.schemas(*new, "--json", schema='"int"').stdout)["subjectExists"], False)
        self.assertEqual(self.schemas(*new, schema='"undefined"', check=False).returncode, 1)

    def test_the_command_line_tools_read_the_registry_url_from_the_environment(self):
        self.cluster.create_topic("variable")
        topic = ["--topic", "variable", "--bootstrap-server", self.cluster.bootstrap]
        variables = {"SCHEMA_REGISTRY_URL": self.rest.url}
        run("avro-console-producer", *topic, "--property", 'value.schema="long"', input="7\n", variables=variables)
        self.assertEqual(run("schemas", "get", "--topic", "variable", variables=variables).stdout, '"long"\n')
        consumer = ["avro-console-consumer", *topic, "--from-beginning", "--max-messages", "1"]
        self.assertEqual(run(*consumer, variables=variables).stdout, "7\n")
        run(
            *consumer,
            "--property",
            f"schema.registry.url={self.rest.url}",
            variables={"SCHEMA_REGISTRY_URL": "http://["},
        )

    def test_the_schemas_command_reports_a_change_of_a_decimal_fields_scale(self):
        def price(scale):
            decimal = {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": scale}
            return record_schema("Price", {"name": "amount", "type": decimal})

        self.rest.register("price", price(2))
        findings = json.loads(self.schemas("check", "--subject", "price", "--json", schema=price(3)).stdout)["findings"]
        self.assertEqual([(f["severity"], f["kind"]) for f in findings], [("warning", "DECIMAL_SCALE_CHANGED")])
        self.assertIn(
            "DECIMAL_SCALE_CHANGED",
            self.rest.ok("POST", "/subjects/price/versions", {"schema": price(3)})["warnings"][0],
        )

    def test_the_schemas_check_command_tests_a_new_schema_against_the_records_of_a_topic(self):
        def colors(*symbols):
            return json.dumps({"type": "enum", "name": "Color", "symbols": symbols})

        self.cluster.create_topic("colors")
        prefix = b"\0" + self.rest.register("colors-value", colors("RED", "GREEN", "BLUE")).to_bytes(4, "big")
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap})
        for value in prefix + b"\2", None, prefix + b"\0":
            producer.produce("colors", value)
        self.assertEqual(producer.flush(60), 0)
        topic = ["check", "--topic", "colors", "--bootstrap-server", self.cluster.bootstrap]
        self.assertIn("can read all 3 records", self.schemas(*topic, schema=colors("RED", "GREEN")).stdout)
        done = self.schemas(*topic, "--json", schema=colors("RED"), check=False)
        records = json.loads(done.stdout)["records"]
        self.assertEqual((done.returncode, records["failed"], records["examples"][0]["record"]), (1, 1, '"GREEN"'))
        self.schemas(*topic, "--max-records", "2", schema=colors("RED"))
