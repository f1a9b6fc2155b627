"""Protobuf schemas with the constructs that Confluent's Java library rewrites when it prints a schema."""

OPTIONS = """import "google/protobuf/descriptor.proto";
message Info { repeated string tag = 1; optional int64 count = 2; optional double ratio = 3; optional Info inner = 4;
  repeated Info items = 5; optional bool flag = 6; optional Color color = 7; optional bytes data = 8;
  map<string, string> labels = 9; repeated int32 numbers = 10; optional string text = 11; extensions 100 to 200; }
enum Color { RED = 0; GREEN = 1; }
extend Info { optional string extra = 100; }
extend google.protobuf.MessageOptions { optional Info info = 50001; repeated string label = 50002;
  optional double weight = 50003; optional int64 size = 50004; repeated Info infos = 50005;
  optional string title = 50006; }
extend google.protobuf.FieldOptions { optional Info rule = 50001; repeated Color colors = 50002; }
extend google.protobuf.MethodOptions { optional Info http = 50001; }
extend google.protobuf.OneofOptions { optional bool exclusive = 50001; }
extend google.protobuf.EnumValueOptions { optional string display = 50001; }
"""


def with_options(body):
    """Returns a schema that imports the declarations of custom options."""
    return {
        "text": f'syntax = "proto2"; package p; import "options.proto"; {body}',
        "references": {"options.proto": 'syntax = "proto2"; package p; ' + OPTIONS},
    }


def message_option(statements):
    return with_options(f"message M {{ {statements} optional string id = 1; }}")


def proto2(body):
    return {"text": f'syntax = "proto2"; package p; {body}', "references": {}}


def proto3(body):
    return {"text": f'syntax = "proto3"; package p; {body}', "references": {}}


SCHEMAS = {
    "repeated member": message_option('option (info) = { tag: "a" tag: "b" };'),
    "interleaved members": message_option('option (info) = { tag: "a" count: 1 tag: "b" flag: true };'),
    "member after a list": message_option('option (info) = { tag: ["a", "b"] tag: "c" tag: ["d"] };'),
    "list of one element": message_option('option (info) = { tag: ["a"] items: [{ count: 1 }] };'),
    "empty list": message_option("option (info) = { tag: [] count: 1 };"),
    "empty message": message_option("option (info) = { inner {} };"),
    "empty option": message_option("option (info) = {};"),
    "repeated messages": message_option('option (info) = { items { tag: "a" tag: "b" } items { count: 2 } };'),
    "separators": message_option("option (info) = { count: 1; flag: true, color: GREEN };"),
    "map member": message_option('option (info) = { labels { key: "b" value: "1" } labels { value: "2" key: "a" } };'),
    "extension member": message_option('option (info) = { [p.extra]: "x" };'),
    "option path": message_option('option (info).count = 1; option (info).inner.text = "x";'),
    "repeated option path": message_option('option (info).tag = "a"; option (info).tag = "b";'),
    "extension in a path": message_option('option (info).(extra) = "x";'),
    "repeated option": message_option('option (label) = "b"; option (size) = 1; option (label) = "a";'),
    "repeated message option": message_option("option (infos) = { count: 2 }; option (infos) = { count: 1 };"),
    "qualified option": message_option("option (p.size) = 1; option (.p.weight) = 2;"),
    "integers": message_option("option (size) = 0x10; option (info) = { count: -0x1F numbers: [010, 0, -7] };"),
    "floats": message_option("option (weight) = 1e3; option (info) = { ratio: 1.50 inner { ratio: 2 } };"),
    "small floats": message_option("option (weight) = -1.0e-10; option (info) = { ratio: 0.00001 };"),
    "infinite floats": message_option("option (info) = { ratio: inf inner { ratio: -inf } };"),
    "adjacent strings": message_option("""option (title) = "a" 'b'; option (info) = { text: "c" "d" };"""),
    "escapes": message_option(r"""option (title) = "\"q\" \\ \n\t\r \x41\101 \a\b\f\v '";"""),
    "unicode": message_option('option (title) = "é 😀"; option (info) = { text: "ü" };'),
    "escaped bytes": message_option(r'option (info) = { data: "\377\000\x80" text: "\303\251" };'),
    "field options": with_options(
        "message M { optional string id = 1 [(colors) = GREEN, deprecated = true, (colors) = RED,"
        ' json_name = "ID", (rule).count = 1, default = "x", (rule).flag = true]; }'
    ),
    "option order": with_options(
        'option java_package = "a"; option go_package = "b"; option java_multiple_files = true;'
        "message M { option (size) = 1; option deprecated = true; }"
    ),
    "oneof and enum options": with_options(
        "message M { oneof o { option (exclusive) = true; string a = 1; } }"
        'enum E { option allow_alias = true; B = 1 [(display) = "b", deprecated = true]; A = 0; C = 1; }'
    ),
    "services": with_options(
        "message M {} service S { option deprecated = true; rpc B (stream M) returns (M) {}"
        ' rpc A (M) returns (stream M) { option (http) = { tag: "a" items { text: "x" } items { text: "y" } }; } }'
    ),
    "defaults": proto2(
        "message M { optional int32 a = 1 [default = 0x10]; optional double b = 2 [default = 1e3];"
        " optional float c = 3 [default = -inf]; optional bool d = 4 [default = true];"
        " optional double e = 5 [default = 0.50]; optional int64 f = 6 [default = -010]; }"
    ),
    "string defaults": proto2(r'message M { optional string a = 1 [default = "a\"b\n\\é"]; }'),
    "bytes defaults": proto2(
        'message M { optional bytes a = 1 [default = "abc"]; optional bytes b = 2 [default = ""]; }'
    ),
    "reserved": proto3(
        'message M { reserved "b", "a"; reserved 9 to 11, 2, 12, 100 to max; reserved 3 to 3; }'
        'enum E { Z = 0; reserved 5, 1 to 2, 40 to max; reserved "X"; }'
    ),
    "extension ranges": proto2("message M { extensions 300, 100 to 199, 200 to 250, 1000 to max; }"),
    "extend blocks": proto2(
        "message M { extensions 10 to 99; extend M { optional int32 n = 20; } } message N { extensions 1 to 9; }"
        "extend M { optional int32 b = 11; } extend N { optional int32 c = 1; } extend .p.M { optional int32 a = 10; }"
    ),
    "groups": proto2(
        "message M { optional group G = 2 { optional int32 a = 1; } optional int32 b = 3;"
        " message N {} oneof o { group H = 4 { optional int32 c = 1; } int32 d = 5; } }"
    ),
    "declaration order": proto3(
        "enum B { B0 = 0; } message M { enum Y { Y0 = 0; } oneof z { int32 c = 9; int32 d = 1; } message N {}"
        " int32 b = 3; oneof y { int32 e = 4; } optional int32 a = 2; enum X { X0 = 0; } } enum A { A0 = 0; }"
    ),
    "negative constants": proto3("message M { enum E { ZERO = 0; ONE = 1; MINUS = -1; } }"),
    "maps": proto3("message M { message A {} map<string, A> by_name = 2; message B {} map<int32, string> m2x = 1; }"),
    "imports": proto3(
        'import public "google/protobuf/timestamp.proto"; import "google/type/date.proto";'
        ' import "google/protobuf/any.proto"; message M { google.type.Date d = 1; }'
    ),
    "repeated import": proto3('import "google/type/date.proto"; import "google/type/date.proto"; message M {}'),
    "no syntax": {"text": "message M { optional int32 a = 0x1; }", "references": {}},
    "explicit defaults of options": proto3(
        'message M { repeated int32 a = 1 [packed = true, deprecated = false]; string b_c = 2 [json_name = "bC"]; }'
    ),
    "recent options": proto3(
        "message M { string a = 1 [debug_redact = true, retention = RETENTION_RUNTIME,"
        " targets = TARGET_TYPE_FILE, targets = TARGET_TYPE_FIELD]; }"
    ),
    "metadata": proto3(
        'import "confluent/meta.proto"; import "confluent/type/decimal.proto"; message M {'
        ' option (confluent.message_meta).doc = "d"; confluent.type.Decimal a = 1 [(confluent.field_meta) = {'
        ' params: [{ value: "2", key: "scale" }, { key: "precision", value: "8" }] tags: "PII" }];'
        ' string b = 2 [(confluent.field_meta).tags = "B", (confluent.field_meta).tags = "A"]; }'
    ),
    "comments": proto3("/* a\n * b */ message M { // c\n int32 a = 1; // d */\n /** e */ int32 b = 2; }"),
    "undeclared options": proto3('message M { string a = 1 [(v.rules).string = { in: "a" in: "b" min_len: 1 }]; }'),
}
