"""Conversations with a Connect worker."""

import documents
from service_session import ENVELOPE

# Values with which the transforms get past their validation, by the name of the setting.
TRANSFORM_SETTINGS = {
    "field": "d",
    "fields": "a,b",
    "spec": "a:string,d:int8",
    "renames": "a:z",
    "regex": "(.*)",
    "replacement": "$1",
    "target.type": "string",
    "format": "yyyy-MM-dd",
    "header": "h",
    "headers": "h,i",
    "operation": "copy",
    "value.literal": "[1,2]",
    "schema.name": "m",
    "static.field": "s",
    "static.value": "v",
}


def schema_converters(s):
    """Decodes mutated records with a schema converter, in dry runs and sometimes in a sink task."""
    schema_type, values = s.framed_records(15)
    config = s.sink(**s.converter(schema_type))
    for value in values:
        s.dry_run(config, value, f"{schema_type} converter")
    if s.rng.random() < 0.2:
        s.target.produce(s.name, [(None, value) for value in values])
        s.client.send("connect", "PUT", "/connectors/sink/config", {**config, "name": "sink"}, "API PUT")


def json_converter_and_transforms(s):
    """Decodes mutated envelopes, and applies transforms with mutated settings to them."""
    plugins = s.read("connect", "/connector-plugins?connectorsOnly=false")
    transforms = [
        plugin["class"] for plugin in plugins if plugin["type"] == "transformation" and "$Key" not in plugin["class"]
    ]
    for _ in range(20):
        transform = s.rng.choice(transforms)
        settings = s.read("connect", f"/connector-plugins/{s.sometimes(transform, 0)}/config")
        names = [setting["name"] for setting in settings]
        chosen = {name: TRANSFORM_SETTINGS[name] for name in names if name in TRANSFORM_SETTINGS}
        if names and s.rng.random() < 0.4:
            name = s.rng.choice(names)
            chosen[name] = documents.boundary(s.rng, chosen.get(name, ""))
        config = s.sink(transforms="t", **{f"transforms.t.{name}": value for name, value in chosen.items()})
        envelope = s.mutated_json(ENVELOPE) if s.rng.random() < 0.7 else documents.encode(ENVELOPE).encode()
        s.dry_run({**config, "transforms.t.type": transform}, envelope, "JSON converter and transforms")


def connect_api(s):
    """Creates a source connector, sends a request to each endpoint of the worker, and deletes all connectors."""
    config = {**s.sink(), "connector.class": "FileStreamSource", "topic": s.name, "tasks.max": 1, "batch.size": 10}
    offsets = {"offsets": [{"partition": {"filename": config["file"]}, "offset": {"position": 1}}]}
    s.call("connect", "POST", "/connectors", {"name": s.name, "config": config, "initial_state": "STOPPED"}, "API POST")
    reads = ["", "/config", "/status", "/tasks", "/tasks/{t}/status", "/topics", "/offsets"]
    requests = [("GET", "/connectors/{c}" + path, None) for path in reads] + [
        ("GET", "/connectors", None),
        ("GET", "/metrics", None),
        ("GET", "/admin/loggers/{c}", None),
        ("PUT", "/admin/loggers/{c}", {"level": "WARN"}),
        ("PATCH", "/connectors/{c}/offsets", offsets),
        ("PATCH", "/connectors/{c}/config", {"batch.size": 5}),
        ("DELETE", "/connectors/{c}/offsets", None),
        ("PUT", "/connector-plugins/FileStreamSource/config/validate", config),
        (
            "POST",
            "/dry-run",
            {"config": s.sink(), "record": {"value": ENVELOPE, "partition": 0, "offset": 0, "timestamp": 0}},
        ),
        ("POST", "/connectors/{c}/restart", None),
        ("POST", "/connectors/{c}/tasks/{t}/restart", None),
        *[("PUT", "/connectors/{c}/" + action, None) for action in ("pause", "resume", "stop", "topics/reset")],
    ]
    parameters = {"expand": "status", "includeTasks": "true", "onlyFailed": "true", "scope": "cluster"}
    for method, path, body in s.rng.sample(requests, len(requests)):
        path = path.format(c=s.sometimes(s.name, 0.1), t=s.sometimes(0)) + s.query(parameters)
        s.call("connect", method, path, body, f"API {method}")
    for name in s.read("connect", "/connectors"):
        s.client.send("connect", "DELETE", f"/connectors/{s.sometimes(name, 0)}", kind="API DELETE")


CONVERSATIONS = [schema_converters] * 3 + [json_converter_and_transforms] * 2 + [connect_api]
