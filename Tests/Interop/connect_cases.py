"""Generates the cases of test_connect_plugins.py.

A case names an input converter, transforms or a predicate, and output converters, and lists records. A plug-in is a
pair of its class name below org.apache.kafka.connect and its settings. Bytes are written as Latin-1 strings. The cases
avoid the deliberate differences in docs/differences-from-kafka.md.
"""

import base64
import json
import random

LOGICAL = "org.apache.kafka.connect.data."
NAMES = ["id", "name", "ts", "a", "b", "inner", "x.y", 'é"q']
STRINGS = ["", "abc", "12", "-129", "true", "TRUE", "1.5", " 2.5f", "1e3", 'Zoë "\\/\n\t\x01\x7f', "🙂€", "2024-02-29"]
PRIMITIVES = {
    "boolean": [True, False],
    "int8": [0, -128, 127],
    "int16": [1, 300, -32768],
    "int32": [0, 70_000, -5, 8_000_001],
    "int64": [0, 86_400_000, 1_709_210_096_789, -7, 2**40 + 1],
    "string": STRINGS,
    "bytes": ["", "AA==", "/+8Bfw=="],
    "float": [0.0, 1.5, -0.001, 1e7, 1.25e-5, 100.1],
    "double": [0.1, -2.75, 1e7, 9999999.5, 1e-4, 1.5e300, 123456.789],
}
TEMPORAL = {
    "Date": ("int32", [1, 19_782]),
    "Time": ("int32", [0, 45_296_789]),
    "Timestamp": ("int64", [5, 172_800_000, 1_709_210_096_789]),
}
HEADERS = [
    "",
    " ",
    "text",
    "null",
    "true",
    " false ",
    "TRUE",
    "0",
    "-128",
    "128",
    "40000",
    "3000000000",
    "1.0",
    "1e2",
    "1.5",
    "+7",
    "1e40",
    "1e400",
    "123456789012345678901234567890",
    ".5",
    "-",
    "12abc",
    "2024-02-29",
    "12:34:56.789Z",
    "2024-02-29T12:34:56.789Z",
    "2024-02-29T12:34:56Z",
    "[1,2,300]",
    "[1, 2.5]",
    '["a","b"]',
    '{"a":1,"b":70000}',
    "{1:true}",
    "[[1],[2]]",
    "[1,null]",
    "[1,",
    '{"a"}',
    '"quoted"',
    "a,b",
    "[abc]",
    '["2024-02-29"]',
    "123e4567-e89b-12d3-a456-426614174000",
    "Zoë 🙂",
    None,
]
DATE_PATTERNS = {
    "yyyy-MM-dd": ["2024-02-29", "2023-13-41", "2024-2-9 rest", "2024/02/29", " 1999- 1-01", ""],
    "yyyyMMddHHmmssSSS": ["20240229123456789", "202402291234567", "2024022"],
    "yyyy-MM-dd'T'HH:mm:ss.SSS" + "X" * 3: [
        "2024-02-29T12:34:56.789Z",
        "2024-02-29T12:34:56.123456+05:30",
        "2024-02-29T1:2:3.4+05",
    ],
    "yyyy-MM-dd HH:mm:ssZ": ["2024-02-29 12:34:56-0800", "2024-02-29 24:00:00GMT+02:00", "2024-02-29 12:34:56UTC"],
    "EEE, d MMM yy h:mm a z": ["Thu, 29 Feb 24 12:05 AM GMT", "monday, 1 january 99 1:05 pm PST", "Xyz, 1 Jan 99"],
    "EEEE MMMM G ''D'' k K X": ["Friday March AD '61' 24 0 -03"],
    "YYYY-MM-dd": ["2024-06-15", "2023-01-01"],
    "YY 'week' ww W F u": [],
    "HH:mm": ["23:59", "25:61"],
    "yyyy-qq": [],
    "yyyy 'open": [],
}
INSTANTS = [0, -1, 1_709_210_096_789, 1_735_516_800_000, 1_672_531_200_000, 1_609_459_199_999, -2_208_988_800_000]
BINARY = ["", "\x00", "\x01", "\x02", "\xff\xfe", "\x3f\xc0\x00\x00", "\xc0\x06\x00\x00\x00\x00\x00\x00", "abc", None]


def latin1(text):
    return None if text is None else text.encode().decode("latin-1")


def random_schema(rng, depth, kinds=None):
    kind = rng.choice(
        kinds
        or [
            *PRIMITIVES,
            "string",
            "int64",
            *TEMPORAL,
            "Decimal",
            *(["struct", "struct", "array", "map"] if depth < 2 else []),
        ]
    )
    schema = {"type": kind, "optional": rng.random() < 0.4}
    if kind in TEMPORAL:
        schema |= {"type": TEMPORAL[kind][0], "name": LOGICAL + kind, "version": 1}
    elif kind == "Decimal":
        schema |= {"type": "bytes", "name": LOGICAL + kind, "parameters": {"scale": rng.choice(["0", "2", "9", "-2"])}}
    elif kind == "array":
        schema["items"] = random_schema(rng, depth + 1)
    elif kind == "map":
        schema |= {"keys": {"type": rng.choice(["string", "int32"])}, "values": random_schema(rng, depth + 1)}
    elif kind == "struct":
        schema["fields"] = [
            random_schema(rng, depth + 1) | {"field": name}
            for name in rng.sample(NAMES, rng.randint(1, 3 if depth else 6))
        ]
    if "name" not in schema and rng.random() < 0.2:
        schema |= {"name": "n." + kind, "version": 2, "doc": "d\n", "parameters": {"z": "1", "a": "2"}}
    if kind not in ("struct", "array", "map", "bytes") and rng.random() < 0.25:
        schema["default"] = random_value(rng, schema | {"optional": False})
    return schema


def random_value(rng, schema):
    kind, logical = schema["type"], schema.get("name", "").removeprefix(LOGICAL)
    if schema.get("optional") and rng.random() < 0.3:
        return None
    if logical in TEMPORAL:
        return rng.choice(TEMPORAL[logical][1])
    if logical == "Decimal":
        number = rng.choice([0, 1234, -129, 2**63, -(2**63), -(2**64), rng.randrange(-(10**30), 10**30)])
        return base64.b64encode(number.to_bytes(number.bit_length() // 8 + 1, signed=True)).decode()
    if kind == "array":
        return [random_value(rng, schema["items"]) for _ in range(rng.randint(0, 2))]
    if kind == "map":
        # One entry at most, so that the order of Java's hash maps does not matter.
        pairs = [[random_value(rng, schema["keys"]), random_value(rng, schema["values"])]][: rng.randint(0, 1)]
        return dict(pairs) if schema["keys"]["type"] == "string" else pairs
    if kind == "struct":
        return {field["field"]: random_value(rng, field) for field in schema["fields"]}
    return rng.choice(PRIMITIVES[kind])


def serialized(rng, schema, has_envelope):
    payload = random_value(rng, schema)
    document = {"schema": schema, "payload": payload} if has_envelope else payload
    return latin1(json.dumps(document, ensure_ascii=rng.random() < 0.5, separators=(",", ":")))


def json_converter(has_envelope, **settings):
    return [
        "json.JsonConverter",
        {
            "schemas.enable": str(has_envelope).lower(),
            "replace.null.with.default": "false",
            **{name.replace("_", "."): value for name, value in settings.items()},
        },
    ]


def case(kind, records, source=None, output=None, **members):
    source = source or ["storage.StringConverter", {}]
    return {
        "kind": kind,
        "input": source,
        "output": output or source,
        "transforms": [],
        "exact": True,
        "headerOutput": ["storage.SimpleHeaderConverter", {}],
        "records": [{"topic": "db.public.orders"} | record for record in records],
        **members,
    }


def converter_case(rng):
    schema = random_schema(rng, 0)
    source = json_converter(True, replace_null_with_default=rng.choice(["true", "false"]))
    has_envelope = rng.random() < 0.8
    if not has_envelope:
        source[1]["schema.content"] = json.dumps(schema)
    output = json_converter(
        rng.random() < 0.7,
        replace_null_with_default=rng.choice(["true", "false"]),
        decimal_format=rng.choice(["BASE64", "numeric"]),
    )
    # Java's text for a byte array is its address.
    if '"bytes"' not in json.dumps(schema) and rng.random() < 0.3:
        output = ["storage.StringConverter", {}]
    return case(output[0], [{"value": serialized(rng, schema, has_envelope)} for _ in range(3)], source, output)


def transform_config(rng, name, schema):
    fields = [field["field"] for field in schema.get("fields", [])]
    some = rng.sample(fields + ["missing"] * (rng.random() < 0.15 or not fields), 1) + fields[: rng.randint(0, 2)]
    some = list(dict.fromkeys(some))
    types = ["int8", "int16", "int32", "int64", "float64", "boolean", "string", "string"]
    nested = [
        f"`{outer['field']}`.`{inner['field']}`"
        for outer in schema.get("fields", [])
        for inner in outer.get("fields", [])
    ]
    return {
        "Cast": {"spec": ",".join(f"{field}:{rng.choice(types)}" for field in some) if fields else rng.choice(types)},
        "ExtractField": {"field": rng.choice(nested), "field.syntax.version": "V2"} if nested else {"field": some[0]},
        "Flatten": rng.choice([{}, {"delimiter": "_"}]),
        "HeaderFrom": {
            "fields": ",".join(some),
            "headers": ",".join(f"h{index}" for index in range(len(some))),
            "operation": rng.choice(["move", "copy"]),
        },
        "HoistField": {"field": "wrapped"},
        "InsertField": {
            f"{source}.field": rng.choice([source, source + "!", source + "?", source, source, "id"])
            for source in rng.sample(["topic", "partition", "offset", "timestamp", "static"], 2)
        }
        | {"static.value": "constant"},
        "MaskField": {"fields": ",".join(some)} | rng.choice([{}, {}, {"replacement": "300"}, {"replacement": "***"}]),
        "ReplaceField": {rng.choice(["include", "exclude"]): ",".join(some), "renames": f"{rng.choice(NAMES)}:new"},
        "SetSchemaMetadata": rng.choice([{"schema.name": "renamed"}, {"schema.version": "7"}]),
        "TimestampConverter": {
            "field": some[0] if fields else "",
            "format": "yyyy-MM-dd",
            "target.type": rng.choice(["string", "unix", "Date", "Time", "Timestamp"]),
            "unix.precision": rng.choice(["milliseconds", "microseconds", "nanoseconds"]),
        },
        "ValueToKey": {"fields": ",".join(some)},
    }[name] | {"replace.null.with.default": rng.choice(["true", "false"])}


def transform_case(rng, name):
    accepts_primitives = name in ("Cast", "HoistField", "TimestampConverter")
    kinds = ["struct"] * 6 + (["string", "int64", "double"] if accepts_primitives else [])
    schema, has_envelope = random_schema(rng, 0, kinds), rng.random() < 0.7
    while name == "MaskField" and "Decimal" in json.dumps(schema):
        schema = random_schema(rng, 0, kinds)
    part = "Value" if name == "ValueToKey" else rng.choice(["Key", "Value", "Value"])
    records = [
        {part.lower(): serialized(rng, schema, has_envelope), "timestamp": rng.choice(INSTANTS[2:6])} for _ in range(2)
    ] + [{}]
    transform = [
        f"transforms.{name}" + ("" if name == "ValueToKey" else f"${part}"),
        transform_config(rng, name, schema),
    ]
    # Java's hash maps reorder the members of schemaless objects, and headers show that order in their text.
    header_output = "storage.SimpleHeaderConverter" if has_envelope else "json.JsonConverter"
    return case(
        name,
        records,
        json_converter(has_envelope),
        transforms=[transform],
        exact=has_envelope,
        headerOutput=[header_output, {}],
    )


def fixed_cases():
    """Yields the cases that need no randomness."""

    def transform(name, config, records, source=None, output=None):
        return case(name.split("$")[0], records, source, output, transforms=[["transforms." + name, config]])

    for output in ("storage.SimpleHeaderConverter", "json.JsonConverter"):
        yield case("headers", [{"headers": [["h", latin1(text)]]} for text in HEADERS], headerOutput=[output, {}])
    yield case("headers", [{"headers": [["h", text]]} for text in ("[]", "{}", '[1,"a"]', '{"a":1,"b":"c"}', "[null]")])
    for name in ("ByteArray", "Boolean", "Short", "Integer", "Long", "Float", "Double"):
        for output in (None, json_converter(True)):
            yield case(name, [{"value": raw} for raw in BINARY], [f"converters.{name}Converter", {}], output)
        yield case(name, [{"value": "text"}], output=[f"converters.{name}Converter", {}])
    for encoding in ("UTF8", "ISO-8859-1", "US-ASCII", "UTF-16", "UTF-16LE"):
        converter = ["storage.StringConverter", {"converter.encoding": encoding}]
        yield case("encodings", [{"value": latin1(text)} for text in STRINGS], output=converter)
        yield case("encodings", [{"value": raw} for raw in BINARY], converter, ["storage.StringConverter", {}])
    malformed = [
        "",
        "{",
        "null",
        "[1.50,1e2,-0,18446744073709551617]",
        '{"a":1,"a":2}',
        '{"schema":null,"payload":1}',
        '{"payload":1.9,"schema":{"type":"int8"}}',
        '{"schema":{"type":"int8"},"payload":300}',
        '{"schema":{"type":"int8"},"payload":1,"extra":2}',
        '{"schema":{"type":"int8"},"payload":null}',
        '{"schema":{"type":"int8"},"payload":2 }',
        '{"schema":{"type":"uuid"},"payload":1}',
        '"\xff"',
        '{"schema":{"type":"array"},"payload":[]}',
        '{"schema":{"type":"struct","fields":[]},"payload":1}',
    ]
    for has_envelope in (True, False):
        yield case(
            "malformed", [{"value": text} for text in malformed], json_converter(has_envelope), exact=has_envelope
        )
    for pattern, texts in DATE_PATTERNS.items():
        yield transform(
            "TimestampConverter$Value",
            {"target.type": "unix", "format": pattern},
            [{"value": text} for text in texts],
            output=json_converter(False),
        )
        yield transform(
            "TimestampConverter$Value",
            {"target.type": "string", "format": pattern},
            [{"value": str(instant)} for instant in INSTANTS],
            json_converter(False),
        )
    yield transform(
        "TimestampConverter$Value",
        {"target.type": "Timestamp", "unix.precision": "seconds"},
        [{"value": json.dumps({"schema": {"type": "int64"}, "payload": n})} for n in (-1, 2**62)],
        json_converter(True),
    )
    yield transform("Cast$Value", {"spec": "float32"}, [{"value": latin1(text)} for text in STRINGS + ["NaN", "nan"]])
    for path in ("a.b", "`a.b`", "a.`b.c`.d", "`a\\`.b`", "`a", "a.", "a.b.c.d"):
        yield transform(
            "ExtractField$Value",
            {"field": path, "field.syntax.version": "v2"},
            [{"value": '{"a":{"b":1,"":2,"b.c":{"d":3}},"a.b":4,"a`.b":5}'}],
            json_converter(False),
        )
    for count in range(1, len(NAMES) + 1):
        yield transform(
            "ValueToKey", {"fields": ",".join(NAMES[:count])}, [{"value": '{"id":1}'}], json_converter(False)
        )
    records = [
        {"topic": "a-b", "timestamp": INSTANTS[2], "value": "v", "headers": [["h", "1"], ["i", "2"], ["h", "3"]]},
        {},
    ]
    for regex, replacement in (
        ("(.*)", "x-$1"),
        (r"[^.]+\.(\w+)\.(?<t>.*)", r"${t}_$1\$"),
        ("a", "b"),
        (".*?", "p"),
        ("(", ""),
    ):
        yield transform("RegexRouter", {"regex": regex, "replacement": replacement}, records)
    for name, config in (
        ("TimestampRouter", {}),
        ("SetSchemaMetadata$Key", {}),
        ("TimestampRouter", {"topic.format": "$${timestamp}${x}", "timestamp.format": "yy.DDD"}),
        ("DropHeaders", {"headers": "h,z"}),
        ("DropHeaders", {"headers": ""}),
        ("Filter", {}),
        ("InsertHeader", {"header": "h", "value.literal": "1.0"}),
        ("InsertHeader", {"header": "h"}),
        ("Cast$Key", {"spec": "int8,a:int8"}),
        ("Cast$Key", {"spec": "a:bytes"}),
        ("InsertField$Key", {}),
        ("InsertField$Key", {"static.field": "a"}),
        ("ReplaceField$Key", {"renames": "a"}),
        ("TimestampConverter$Key", {"target.type": "string"}),
        ("MaskField$Key", {"fields": "a", "replacement": ""}),
        ("HeaderFrom$Key", {"fields": "a,b", "headers": "h", "operation": "move"}),
    ):
        yield transform(name, config, records)
    for name, config in (
        ("HasHeaderKey", {"name": "i"}),
        ("RecordIsTombstone", {}),
        ("TopicNameMatches", {"pattern": "a.b|db"}),
    ):
        yield case(name, records, predicate=["transforms.predicates." + name, config])


def random_case(seed):
    rng = random.Random(seed)
    name = rng.choice(
        [
            None,
            None,
            None,
            "Cast",
            "Cast",
            "ExtractField",
            "Flatten",
            "HeaderFrom",
            "HoistField",
            "InsertField",
            "MaskField",
            "ReplaceField",
            "SetSchemaMetadata",
            "TimestampConverter",
            "ValueToKey",
        ]
    )
    return (transform_case(rng, name) if name else converter_case(rng)) | {"seed": seed}
