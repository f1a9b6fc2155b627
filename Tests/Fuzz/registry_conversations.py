"""Request sequences that the fuzzer sends to the schema registry."""

import documents
import schema_samples
from service_session import CONVERTERS, METADATA, RULES


def schema_texts(s):
    """Registers, compares and looks up mutated copies of a schema."""
    sample = schema_samples.sample(s.rng)
    body = s.schema_body(sample)
    s.set_compatibility(s.rng.choice(["NONE", "BACKWARD", "FULL_TRANSITIVE"]))
    s.register(body)
    for _ in range(12):
        exercise_schema(s, {**body, "schema": schema_samples.mutated_text(s.rng, sample)}, f"{sample.type} text")


def binary_descriptors(s):
    """Registers, compares and looks up mutated copies of a Protobuf schema's descriptor."""
    body = s.schema_body(schema_samples.protobuf(s.rng))
    s.set_compatibility(s.rng.choice(["NONE", "FULL"]))
    if schema_id := s.register(body):
        response = s.read("registry", f"/schemas/ids/{schema_id}?format=serialized")
        for _ in range(25):
            exercise_schema(
                s, {**body, "schema": schema_samples.mutated_descriptor(s.rng, response["schema"])}, "descriptor"
            )


def exercise_schema(s, body, kind):
    path = s.rng.choice([f"/compatibility/subjects/{s.subject}/versions?verbose=true", f"/subjects/{s.subject}", None])
    if path:
        s.client.send("registry", "POST", path, body, kind)
    elif schema_id := s.register(body, kind=kind):
        s.client.send(
            "registry",
            "GET",
            f"/schemas/ids/{schema_id}?format={s.rng.choice(['serialized', 'resolved'])}",
            kind="read",
        )


def reference_graphs(s):
    """Registers layers of schemas, each of which refers to all schemas of the layer below it."""
    schema_type, below = s.rng.choice(list(CONVERTERS)), []
    for level in range(s.rng.choice([2, 12])):
        references = [{"name": name, "subject": f"{s.name}-{name}", "version": s.rng.choice([1, -1])} for name in below]
        layer = [f"L{level}{side}" for side in "ab"]
        for name in layer:
            text = {
                "AVRO": documents.encode(
                    {
                        "type": "record",
                        "name": name,
                        "fields": [{"name": other, "type": other, "default": {}} for other in below],
                    }
                ),
                "JSON": documents.encode({"allOf": [{"$ref": other} for other in below] or [True]}),
                "PROTOBUF": "".join(f'import public "{other}";' for other in below)
                + f"message {name} {{"
                + "".join(f"required {other} f{n} = {n + 1};" for n, other in enumerate(below))
                + "}",
            }[schema_type]
            body = {"schemaType": schema_type, "schema": text, "references": references}
            s.register(body, f"{s.name}-{name}")
        below = layer
    s.call("registry", "POST", f"/compatibility/subjects/{s.name}-{below[0]}/versions?verbose=true", body, "references")


def registry_api(s):
    """Sends a request to each endpoint of the registry, using a separate schema context."""
    body = {**s.schema_body(schema_samples.avro(s.rng)), "metadata": METADATA, "ruleSet": RULES, "version": 0, "id": -1}
    config = {
        "compatibility": "FULL",
        "normalize": True,
        "validateFields": True,
        "compatibilityGroup": "k",
        "alias": "",
        "defaultMetadata": METADATA,
        "overrideRuleSet": RULES,
    }
    reads = [
        "/subjects",
        "/schemas",
        "/contexts",
        "/config/{s}",
        "/mode/{s}",
        "/schemas/ids/{v}",
        "/schemas/guids/{v}",
        "/schemas/ids/{v}/versions",
        "/schemas/ids/{v}/subjects",
        "/subjects/{s}/metadata",
        "/subjects/{s}/versions",
        "/subjects/{s}/versions/{v}",
        "/subjects/{s}/versions/{v}/schema",
        "/subjects/{s}/versions/{v}/referencedby",
    ]
    requests = [("GET", path, None) for path in reads] + [
        ("POST", "/subjects/{s}/versions", body),
        ("POST", "/subjects/{s}", body),
        ("PUT", "/config/{s}", config),
        ("POST", "/compatibility/subjects/{s}/versions/{v}", body),
        ("POST", "/subjects/{s}/versions", {**body, "id": 7}),
        ("PUT", "/mode/{s}", {"mode": s.rng.choice(["IMPORT", "READONLY", "READWRITE"])}),
        *[
            ("DELETE", path, None)
            for path in ("/subjects/{s}/versions/{v}", "/subjects/{s}", "/config/{s}", "/mode/{s}")
        ],
    ]
    parameters = {
        "offset": 0,
        "limit": 5,
        "deleted": "true",
        "permanent": "true",
        "force": "true",
        "verbose": "true",
        "format": "resolved",
        "subjectPrefix": s.name,
        "key": "k",
        "value": "v",
        "fetchMaxId": "true",
    }
    s.client.send("registry", "POST", f"/contexts/.{s.name}/subjects/{s.subject}/versions", body, "register")
    for method, path, content in s.rng.sample(requests, len(requests)):
        path = path.format(s=s.sometimes(s.subject, 0.1), v=s.sometimes(1))
        s.call("registry", method, f"/contexts/.{s.name}{path}{s.query(parameters, 0.3)}", content, f"API {method}")


CONVERSATIONS = [schema_texts, binary_descriptors] * 3 + [reference_graphs, registry_api]
