"""Tests the JSON Schema format with the official test suite, the compatibility rules and hostile schemas."""

import json
import pathlib
import random
import sys

import jsonschema

from support.schemas.json_schema_generator import INTEGER, NUMBER, STRING, random_instance, random_schema, record
from support.schemas.schema_scenarios import SchemaCase, mutate, schema

SUITE = pathlib.Path(sys.prefix) / "json-schema-suite"
DRAFTS = {
    "draft4": "http://json-schema.org/draft-04/schema#",
    "draft6": "http://json-schema.org/draft-06/schema#",
    "draft7": "http://json-schema.org/draft-07/schema#",
    "draft2019-09": "https://json-schema.org/draft/2019-09/schema",
    "draft2020-12": "https://json-schema.org/draft/2020-12/schema",
}


def of(document, **options):
    return schema("JSON", json.dumps(document), **options)


def closed(properties, **keywords):
    return record(properties, additionalProperties=False, **keywords)


def accepts(document, instance):
    return jsonschema.Draft7Validator(document).is_valid(instance)


class OfficialSuite(SchemaCase):
    def test_the_validator_passes_the_required_tests_of_the_official_json_schema_suite(self):
        for draft, address in DRAFTS.items():
            # The suite expects a web server to serve these documents. This test passes them as schema references.
            remotes = {
                f"http://localhost:1234/{path.relative_to(SUITE / 'remotes')}": path.read_text()
                for path in sorted((SUITE / "remotes").rglob("*.json"))
                if not any(part.startswith("draft") and part != draft for part in path.parts)
            }
            groups = [
                group
                for path in sorted((SUITE / "tests" / draft).glob("*.json"))
                for group in json.loads(path.read_text())
            ]
            self.assertGreater(len(groups), 100, "run `make python` to install the suite")
            with self.subTest(draft):
                self.assertEqual(
                    [failure for group in groups for failure in self.failures(group, address, remotes)], []
                )

    def failures(self, group, address, remotes):
        document = {"$schema": address, **group["schema"]} if isinstance(group["schema"], dict) else group["schema"]
        subject = of(document, references=remotes if "localhost" in json.dumps(document) else None)
        for test in group["tests"]:
            response = self.call("encode", subject, value=json.dumps(test["data"]))
            if ("payload" if test["valid"] else "payloadError") not in response:
                yield group["description"], test["description"], response


class Compatibility(SchemaCase):
    # Each entry has the writer's schema, the reader's schema and the expected kind of incompatibility.
    REJECTED = [
        (STRING, INTEGER, "TYPE_CHANGED"),
        (NUMBER, INTEGER, "TYPE_NARROWED"),
        (STRING, {**STRING, "maxLength": 3}, "MAX_LENGTH_ADDED"),
        ({**STRING, "minLength": 1}, {**STRING, "minLength": 4}, "MIN_LENGTH_INCREASED"),
        (STRING, {**STRING, "pattern": "^[0-9]+$"}, "PATTERN_ADDED"),
        ({**INTEGER, "maximum": 100}, {**INTEGER, "maximum": 10}, "MAXIMUM_DECREASED"),
        ({**INTEGER, "multipleOf": 2}, {**INTEGER, "multipleOf": 4}, "MULTIPLE_OF_EXPANDED"),
        ({**STRING, "enum": ["a", "b"]}, {**STRING, "enum": ["a"]}, "ENUM_ARRAY_NARROWED"),
        ({"type": ["string", "null"]}, STRING, "TYPE_CHANGED"),
        ({"oneOf": [STRING, INTEGER]}, {"oneOf": [STRING]}, "SUM_TYPE_NARROWED"),
        ({"not": INTEGER}, {"not": {"anyOf": [INTEGER, STRING]}}, "NOT_TYPE_EXTENDED"),
        ({"type": "array"}, {"type": "array", "uniqueItems": True}, "UNIQUE_ITEMS_ADDED"),
        (
            {"type": "array", "items": [STRING]},
            {"type": "array", "items": [STRING, INTEGER]},
            "ITEM_ADDED_TO_OPEN_CONTENT_MODEL",
        ),
        (record({}), record({"a": INTEGER}), "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"),
        (record({"a": STRING}), closed({"a": STRING}), "ADDITIONAL_PROPERTIES_REMOVED"),
        (closed({"a": STRING}), closed({}), "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"),
        (closed({}), closed({"a": STRING}, required=["a"]), "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL"),
        (record({"a": STRING}), record({"a": STRING}, required=["a"]), "REQUIRED_ATTRIBUTE_ADDED"),
        (
            record({}, additionalProperties=STRING),
            record({"a": INTEGER}, additionalProperties=STRING),
            "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
        ),
        (record({}), record({}, dependencies={"a": ["b"]}), "DEPENDENCY_ARRAY_ADDED"),
    ]
    ACCEPTED = [
        (INTEGER, NUMBER),
        ({**STRING, "maxLength": 3, "title": "a"}, {**STRING, "title": "b"}),
        (STRING, {"type": ["null", "string"]}),
        ({"oneOf": [STRING, INTEGER]}, {"oneOf": [{"type": "null"}, NUMBER, STRING]}),
        ({**STRING, "enum": ["a"]}, STRING),
        (record({"a": STRING}), record({})),
        (closed({}), closed({"a": STRING})),
        tuple(
            record(part, unevaluatedProperties=False, **{"$schema": DRAFTS["draft2020-12"]})
            for part in ({}, {"a": STRING})
        ),
        ({"allOf": [STRING]}, {"allOf": [STRING, STRING]}),
        (closed({}), closed({"a": {**STRING, "default": ""}}, required=["a"])),
        (closed({"next": {"$ref": "#"}}), closed({"next": {"$ref": "#"}, "a": STRING})),
    ]

    def test_each_json_schema_incompatibility_is_reported_with_its_kind_a_fix_and_an_example_record(self):
        for old, new, kind in self.REJECTED:
            # The change is nested, so that the example needs an enclosing record.
            old, new = (
                record({"id": INTEGER, "lines": {"type": "array", "items": part}}, required=["id"])
                for part in (old, new)
            )
            with self.subTest(kind):
                found = {entry["kind"]: entry for entry in self.compare(of(old), of(new))}[kind]
                self.assertIn("The field lines[0]", found["description"])
                self.assertTrue(found["suggestion"])
                example = json.loads(found["example"])
                self.assertEqual((accepts(old, example), accepts(new, example)), (True, False))

    def test_loosening_a_json_schema_constraint_is_backward_compatible(self):
        for old, new in self.ACCEPTED:
            self.assertEqual(self.compare(of(old), of(new)), [], (old, new))

    def test_the_lenient_policy_permits_adding_optional_properties_to_an_open_content_model(self):
        old = of(record({"a": STRING}))
        self.assertEqual(self.compare(old, of(closed({"b": STRING})), "LENIENT"), [])
        self.assertNotEqual(self.compare(old, of(record({"b": STRING}, required=["b"])), "LENIENT"), [])

    def test_changing_a_json_schema_array_from_list_validation_to_tuple_validation_is_incompatible(self):
        found = self.compare(of({"type": "array", "items": INTEGER}), of({"type": "array", "items": [INTEGER]}))
        self.assertEqual([entry["kind"] for entry in found], ["ITEM_ADDED_TO_OPEN_CONTENT_MODEL"])

    def test_an_incompatible_change_in_a_referenced_schema_is_reported(self):
        root = record({"address": {"$ref": "address.json"}})
        old, new = (
            of(root, references={"address.json": json.dumps(record({"zip": part}))}) for part in (STRING, INTEGER)
        )
        self.assertIn("address.zip", self.compare(old, new)[0]["description"])

    def test_a_breaking_json_schema_change_causes_a_warning_if_confluents_compatibility_rules_allow_it(self):
        old, new = of(record({})), of(record({}, required=["id"]))
        self.assertEqual(self.compare(old, new), [])
        self.assertEqual(self.compare(old, new, severity="warning")[0]["example"], "{}")

    def test_a_json_schema_that_is_reported_as_compatible_accepts_random_records_written_with_the_old_schema(self):
        generator = random.Random(1)
        instances = [random_instance(generator, 2) for _ in range(60)]
        compatible = 0
        for _ in range(600):
            old, new = random_schema(generator, 2), random_schema(generator, 2)
            found = self.compare(of(old), of(new))
            compatible += not found
            for instance in [] if found else instances:
                self.assertFalse(accepts(old, instance) and not accepts(new, instance), (old, new, instance))
            for example in (json.loads(entry["example"]) for entry in found if entry["example"]):
                self.assertTrue(accepts(old, example) and not accepts(new, example), (old, new, example))
        self.assertGreater(compatible, 40)


class HostileInput(SchemaCase):
    def test_an_invalid_json_schema_is_rejected_with_an_error_that_names_the_cause(self):
        cases = [
            ("{", "not JSON"),
            ("[" * 100_000, "not JSON"),
            ("7", "must be an object or a boolean"),
            ({"type": "text"}, "#/type"),
            ({"minLength": -1}, "non-negative"),
            ({"multipleOf": 0}, "positive"),
            ({"pattern": "a)(b"}, "regular expression"),
            ({"$ref": "#/definitions/a"}, "points to nothing"),
            ({"$ref": "http://127.0.0.1:1/a.json"}, "never fetches"),
            ({"$ref": "file:///etc/passwd"}, "never fetches"),
            ({"allOf": [{"$ref": "#"}]}, "cycle"),
            ({"anyOf": [True] * 60_000}, "50000 subschemas"),
            (record({"a" * 3000: {}}), "longer than"),
            ({"anyOf": [{"pattern": f"(?=a){index}"} for index in range(5000)]}, "too many patterns"),
            (
                {"x": [{"const": "a" * 500_000}], "anyOf": [{"$ref": "#/x/" + "0" * count} for count in range(1, 20)]},
                "unknown keywords",
            ),
        ]
        for text, cause in cases:
            self.assertIn(cause, self.call("parse", schema("JSON", text)).get("schemaError", ""))

    def test_validating_against_an_expensive_json_schema_stops_at_the_step_limit(self):
        doubling = {f"d{level}": {"allOf": [{"$ref": f"#/definitions/d{level + 1}"}] * 2} for level in range(40)}
        cases = [
            ({"pattern": "^(a+)+$"}, "a" * 100_000 + "!", "does not match"),
            ({"pattern": "^(?=(a+)+$)"}, "a" * 100 + "!", "needs backtracking"),
            ({"anyOf": [{"$ref": "#"}]}, 1, "levels deep"),
            ({"definitions": {**doubling, "d40": {}}, "$ref": "#/definitions/d0"}, 1, "too many steps"),
            ({"uniqueItems": True}, list(range(20_000)) + [0.0], "duplicate"),
        ]
        for document, instance, cause in cases:
            self.assertIn(cause, self.call("encode", of(document), value=json.dumps(instance)).get("payloadError", ""))
        self.assertIn("payload", self.call("encode", of({"multipleOf": 0.5}), value="1e999999999999999999999"))

    def test_comparing_expensive_json_schemas_stops_at_the_step_limit(self):
        chain = {f"d{level}": record({"a": {"$ref": f"#/definitions/d{level + 1}"}}) for level in range(2000)}
        deep = of({"definitions": {**chain, "d2000": {}}, "$ref": "#/definitions/d0"})
        self.assertEqual(self.compare(deep, deep)[0]["kind"], "COMPARISON_LIMIT_EXCEEDED")
        patterns = {f"(.{{1,30}}a){{1,30}}z{index}": {} for index in range(10)}
        old, new = (
            of(record({f"{prefix * 1800}{index}": {} for index in range(10)}, patternProperties=patterns))
            for prefix in "xy"
        )
        self.assertEqual([entry["kind"] for entry in self.compare(old, new)], ["COMPARISON_LIMIT_EXCEEDED"])
        wide = of({"oneOf": [closed({f"p{index}": STRING}) for index in range(1000)]})
        self.assertEqual(self.compare(wide, wide), [])

    def test_randomly_mutated_json_schemas_never_crash_parsing_validation_or_compatibility_checks(self):
        generator = random.Random(2)
        groups = [
            group
            for path in sorted((SUITE / "tests" / "draft2020-12").glob("*.json"))
            for group in json.loads(path.read_text())
        ]
        alphabet = ["#", "/", "~", "%", "0", "-1", "9" * 19, "e999", "{}", "[]", '"', "\\\\", "..", "é"]
        for group in generator.choices(groups, k=1500):
            original = of(group["schema"])
            mutated = schema("JSON", mutate(generator, original["text"], alphabet), is_new=generator.random() < 0.5)
            self.call("encode", mutated, value=json.dumps(generator.choice(group["tests"])["data"]))
            self.call("compare", mutated, writer=original)
