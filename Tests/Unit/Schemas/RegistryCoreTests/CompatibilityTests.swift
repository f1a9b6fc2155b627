import SchemaFormats
import Testing

@testable import RegistryCore

private func record(_ fields: String...) -> String {
    #"{"type":"record","name":"R","fields":[\#(fields.joined(separator: ","))]}"#
}

private let required = #"{"name":"a","type":"int"}"#
private let optional = #"{"name":"a","type":"int","default":0}"#

@Suite("Schema compatibility rules")
struct CompatibilityTests {
    /// Each row has two registered versions, a new schema, and the levels that accept the new schema.
    private static let histories: [([String], String, Set<CompatibilityLevel>)] = [
        (
            [record(), record(optional)],
            record(optional, #"{"name":"b","type":"int","default":0}"#),
            Set(CompatibilityLevel.allCases)
        ),
        ([#""int""#, #""long""#], #""double""#, [.none, .backward, .backwardTransitive]),
        ([#""double""#, #""long""#], #""int""#, [.none, .forward, .forwardTransitive]),
        (
            [record(), record(optional)], record(required),
            [.none, .backward, .forward, .full, .forwardTransitive]
        ),
        (
            [record(required), record(optional)], record(),
            [.none, .backward, .forward, .full, .backwardTransitive]
        ),
        ([#""int""#, #""long""#], #""string""#, [.none]),
    ]

    @Test(arguments: histories)
    func `the compatibility level determines which schema changes are accepted`(
        versions: [String], new: String, accepting: Set<CompatibilityLevel>
    ) throws {
        for level in CompatibilityLevel.allCases {
            var registry = TestRegistry()
            try registry.send("PUT /config", #"{"compatibility":"NONE"}"#)
            for text in versions {
                try registry.send("POST /subjects/s/versions", registration(text))
            }
            try registry.send("PUT /config/s", #"{"compatibility":"\#(level.rawValue)"}"#)
            let code = try registry.send("POST /subjects/s/versions", registration(new)).code
            #expect(code == (accepting.contains(level) ? 200 : 409), "\(level)")
        }
    }

    /// Each row has the writer's schema, the reader's schema, and the kind of the first finding.
    private static let changes: [(SchemaType, String, String, String?)] = [
        (.avro, #""int""#, #"["null","long"]"#, nil),
        (.avro, #""long""#, #""int""#, "TYPE_MISMATCH"),
        (.avro, #"["null","int"]"#, #"["int"]"#, "MISSING_UNION_BRANCH"),
        (.avro, record(), record(required), "READER_FIELD_MISSING_DEFAULT_VALUE"),
        (.avro, record(required), record(#"{"name":"b","type":"int","aliases":["a"]}"#), nil),
        (
            .avro, #"{"type":"enum","name":"E","symbols":["A","B"]}"#,
            #"{"type":"enum","name":"E","symbols":["A"]}"#, "MISSING_ENUM_SYMBOLS"
        ),
        (
            .avro, #"{"type":"fixed","name":"F","size":1}"#,
            #"{"type":"fixed","name":"F","size":2}"#, "FIXED_SIZE_MISMATCH"
        ),
        (.json, #"{"type":"integer"}"#, #"{"type":"number"}"#, nil),
        (.json, #"{"type":"number"}"#, #"{"type":"integer"}"#, "TYPE_NARROWED"),
        (.json, #"{"maxLength":5}"#, #"{"maxLength":4}"#, "MAX_LENGTH_DECREASED"),
        (.json, #"{"enum":[1,2]}"#, #"{"enum":[1]}"#, "ENUM_ARRAY_NARROWED"),
        (
            .json, #"{"type":"object"}"#, #"{"type":"object","additionalProperties":false}"#,
            "ADDITIONAL_PROPERTIES_REMOVED"
        ),
        (
            .protobuf, "message M { optional int32 a = 1; }", "message M { optional int64 b = 1; }",
            nil
        ),
        (
            .protobuf, "message M { optional int32 a = 1; }",
            "message M { optional string a = 1; }", "FIELD_SCALAR_KIND_CHANGED"
        ),
        (.protobuf, "message M {}", "message M { required int32 a = 1; }", "REQUIRED_FIELD_ADDED"),
        (.protobuf, "message M {} message N {}", "message M {}", "MESSAGE_REMOVED"),
    ]

    @Test(arguments: changes)
    func `an incompatible change is reported under the name that Confluent's registry uses`(
        type: SchemaType, writer: String, reader: String, kind: String?
    ) throws {
        let found = try AnySchema(type, parsing: reader).incompatibilities(
            reading: AnySchema(type, parsing: writer))
        #expect(found.first?.kind == kind)
    }

    @Test func `a JSON Schema comparison that exceeds a limit reports which limit it exceeded`()
        throws
    {
        let definitions = (0..<200).map {
            ##""d\##($0)":{"items":{"$ref":"#/definitions/d\##($0 + 1)"}},"##
        }
        let text =
            ##"{"$ref":"#/definitions/d0","definitions":{\##(definitions.joined())"d200":{}}}"##
        let schema = try AnySchema(.json, parsing: text)
        #expect(
            schema.incompatibilities(reading: schema).map(\.description)
                == ["The schemas are too complex to compare. The schemas are nested too deeply."])
    }
}
