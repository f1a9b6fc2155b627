"""Conversations that write forged records to the internal topics of the registry and of Connect."""

import struct

import documents
import schema_samples
from registry_conversations import exercise_schema
from service_session import METADATA, RULES
from service_target import CONNECT_GROUP


def write_mutated(s, topic, records):
    """Writes the records of an internal topic, most of them with a mutated key or value, and shows them."""

    def encoded(part):
        return documents.to_bytes(part if isinstance(part, str) else documents.encode(part))

    written = []
    for key, value in records + s.rng.choices(records, k=25):
        choice = s.rng.random() if len(written) >= len(records) else 1
        if choice < 0.3:
            key = (
                documents.splice(s.rng, key, documents.TOKENS)
                if isinstance(key, str)
                else documents.mutated(s.rng, key)
            )
        content = s.mutated_json(value) if 0.25 < choice < 0.9 else None if 0.9 <= choice < 1 else encoded(value)
        written.append((encoded(key), content))
        s.client.journal.append([f"record in {topic}: {written[-1]!r:.20000}", "written"])
    s.client.statuses[f"records in {topic}"]["written"] += len(written)
    s.target.produce(topic, written)
    s.client.send("console", "GET", f"/api/records?topic={topic}", kind="records")


def schemas_topic(s):
    """Writes schemas that the registry would have rejected, and uses them in the registry, the console and Connect."""
    sample, schema_id = schema_samples.sample(s.rng), s.rng.randrange(100_000, 1_000_000)
    body = s.schema_body(sample)
    s.register(body)
    text = schema_samples.mutated_text(s.rng, sample)
    if sample.type == "PROTOBUF" and s.rng.random() < 0.5:
        _, response = s.client.send(
            "registry", "GET", f"/subjects/{s.subject}/versions/1?format=serialized", kind="read"
        )
        text = schema_samples.mutated_descriptor(s.rng, response["schema"]) if "schema" in (response or {}) else text
    own = {"subject": s.subject}
    cycle = [{"name": "self", **own, "version": 2}] if s.rng.random() < 0.2 else []
    stored = {
        **own,
        **body,
        "version": 2,
        "id": schema_id,
        "schema": text,
        "metadata": METADATA,
        "ruleSet": RULES,
        "references": body["references"] + cycle,
        "deleted": False,
    }
    write_mutated(
        s,
        "_schemas",
        [
            ({"keytype": "SCHEMA", **own, "version": 2, "magic": 1}, stored),
            (
                {"keytype": "CONFIG", **own, "magic": 0},
                {"compatibilityLevel": "FULL_TRANSITIVE", "defaultRuleSet": RULES},
            ),
            ({"keytype": "MODE", **own, "magic": 0}, {"mode": "READWRITE"}),
            ({"keytype": "DELETE_SUBJECT", **own, "magic": 0}, {**own, "version": 1}),
            ({"keytype": "CONTEXT", "tenant": "default", "context": ".c", "magic": 0}, {"context": ".c"}),
            ({"keytype": "NOOP", "subject": ":.c:", "magic": 0}, {"maxId": 5}),
            ({"keytype": "NOOP", "magic": 0}, {"token": 1, "nonce": 1}),
        ],
    )
    for path in f"/schemas/ids/{schema_id}?format=serialized", f"/schemas?subjectPrefix={s.name}", "/contexts":
        s.client.send("registry", "GET", path, kind="read")
    for _ in range(4):
        exercise_schema(s, body, "after forged records")
    value = struct.pack(">bi", 0, schema_id) + sample.payload
    s.dry_run(s.sink(**s.converter(sample.type)), value, f"{sample.type} converter")
    s.target.produce(s.name, [(None, value)])
    for path in f"records?topic={s.name}", f"schema?subject={s.subject}":
        s.client.send("console", "GET", f"/api/{path}", kind="records")


def connect_topics(s):
    """Writes records to the worker's config, offset and status topics, and reads the resulting state."""
    config = {**s.sink(), "connector.class": "FileStreamSource", "topic": s.name}
    status = {
        "state": "RUNNING",
        "trace": None,
        "worker_id": "w:1",
        "generation": 1,
        "warnings": ["w"],
        "progress": {"activity": "a", "completed": 1, "total": 2},
    }
    write_mutated(s, f"{CONNECT_GROUP}-offset", [([s.name, {"filename": config["file"]}], {"position": 1})])
    write_mutated(
        s,
        f"{CONNECT_GROUP}-status",
        [
            (f"status-connector-{s.name}", status),
            (f"status-task-{s.name}-0", status),
            (f"status-topic-t:connector-{s.name}", {"topic": {"name": "t", "task": 0, "discoverTimestamp": 1}}),
        ],
    )
    write_mutated(
        s,
        f"{CONNECT_GROUP}-config",
        [
            (f"connector-{s.name}", {"properties": config}),
            (f"task-{s.name}-0", {"properties": config}),
            (f"commit-{s.name}", {"tasks": 1}),
            (f"target-state-{s.name}", {"state": "STARTED", "state.v2": "STARTED"}),
            (f"tasks-fencing-{s.name}", {"task-count": 1}),
            (f"logger-cluster-{s.name}", {"level": "WARN"}),
            (f"restart-connector-{s.name}", {"include-tasks": True, "only-failed": False}),
            ("session-key", {"key": "AAAA", "algorithm": "HmacSHA256", "creation-timestamp": 1}),
        ],
    )
    for path in "/connectors?expand=status&expand=info", f"/connectors/{s.name}/offsets", "/metrics":
        s.client.send("connect", "GET", path, kind="after forged records")
    s.client.send("console", "GET", "/api/connectors", kind="API GET")


CONVERSATIONS = [schemas_topic, schemas_topic, connect_topics]
