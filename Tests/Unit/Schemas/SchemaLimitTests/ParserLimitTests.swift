import SchemaFormats
import Testing

/// A run of combining marks. Comparing or hashing it as a `String` takes quadratic time.
private func marks(_ pair: String) -> String { pair * 20_000 }

private let declaredOption =
    #"import "google/protobuf/descriptor.proto"; extend google.protobuf.FileOptions { optional W w = 5000; }"#

private let protobufDescriptors = [
    HostileSchema(
        "a group of its own type", .protobuf, fails: "a type of its own",
        Encoded.file(.message("M", groups: [".M"]))),
    HostileSchema(
        "two groups that contain each other", .protobuf, fails: "a type of its own",
        Encoded.file(.message("A", groups: [".B"]), .message("B", groups: [".A"]))),
    HostileSchema(
        "a nested group that contains its parent", .protobuf, fails: "a type of its own",
        Encoded.file(Encoded.message("A", groups: [".A.B"]).with(3, .message("B", groups: [".A"])))),
    HostileSchema(
        "two groups that share a type", .protobuf, fails: "a type of its own",
        Encoded.file(Encoded.message("A", groups: [".A.B", ".A.B"]).with(3, .message("B")))),
    HostileSchema(
        "an extension that is a group of the enclosing type", .protobuf, fails: "a type of its own",
        Encoded.file(
            Encoded.message("M").with(5, Encoded().with(1, 1).with(2, 9))
                .with(
                    6,
                    Encoded().with(1, "m").with(2, ".M").with(3, 1).with(4, 1).with(5, 10).with(
                        6, ".M")))),
    HostileSchema(
        "a deeply nested encoded option", .protobuf, fails: "levels deep",
        Encoded().with(
            8,
            Encoded().with(
                5_000, (0..<200).reduce(Encoded()) { inner, _ in Encoded().with(2, inner) })
        )
        .base64),
    HostileSchema(
        "large encoded options with long names", .protobuf, fails: "too many options",
        Encoded().with(4, .message("M" * 500)).with(8, Encoded().with(5_000, "\u{7}" * 100_000))
            .base64),
    HostileSchema(
        "an import with combining marks", .protobuf, fails: "combining marks",
        Encoded().with(3, marks("\u{301}\u{316}")).base64),
]

private let protobufTexts = [
    HostileSchema(
        "options that are copied to many extension ranges", .protobuf,
        fails: "extension ranges are larger",
        "message M { extensions \("1," * 5_000) 1 [(x) = '\("a" * 100_000)']; }"),
    HostileSchema(
        "a long name that is copied to many extensions", .protobuf, fails: "longer than",
        "extend \("a." * 50_000)a { \(repeated(10_000) { "optional int32 f = \($0);" }) }"),
    HostileSchema(
        "too many tokens", .protobuf, fails: "tokens", "message M { reserved \("1," * 250_000) 1; }"
    ),
    HostileSchema(
        "overlapping ranges", .protobuf, fails: "overlap",
        "message M { reserved \("1 to 9," * 400) 1; }"),
    HostileSchema(
        "many fields with a long prefix", .protobuf, fails: "too many elements",
        "package \("p" * 490); enum E { \(repeated(40_000) { "V\($0) = \($0);" }) }"),
    HostileSchema(
        "many values of a wide option type", .protobuf, fails: "too many messages",
        declaredOption
            + "message W { repeated W w = 1; \(repeated(5_000) { "optional int32 f\($0) = \($0 + 2);" }) }"
            + "option (w) = { \("w {}" * 5_000) };"),
    HostileSchema(
        "a long JSON name", .protobuf, fails: "JSON name",
        "message M { optional int32 a = 1 [json_name = '\("a" * 600)']; }"),
    HostileSchema(
        "escaped combining marks", .protobuf, fails: "combining marks",
        "message M { reserved '\(marks(#"\u0301\u0316"#))'; }"),
]

private let avroSchemas = [
    HostileSchema(
        "defaults that double at each level", .avro, fails: "too many values",
        doublingRecord(levels: 16, fieldAttributes: #""default":{},"#)),
    HostileSchema(
        "a long alias", .avro, fails: "longer than",
        record("R", "", #""aliases":["\#("a" * 2_000)"],"#)),
    HostileSchema(
        "many unions of a type with many aliases", .avro, fails: "types and aliases",
        record(
            "R", repeated(1_000, ",") { #"{"name":"f\#($0)","type":["R"]}"# },
            #""aliases":[\#(repeated(256, ",") { #""a\#($0)""# })],"#)),
    HostileSchema(
        "a namespace of combining marks that many fields use", .avro, fails: "combining marks",
        record(
            "R", repeated(1_000, ",") { #"{"name":"f\#($0)","type":"R"}"# },
            #""namespace":"a\#("\u{301}\u{316}" * 200)","#)),
]

private let jsonSchemas = [
    HostileSchema(
        "a reference with percent-encoded combining marks", .json, fails: "longer than",
        ##"{"$ref":"#\##(marks("%CC%81%CC%96"))"}"##),
    HostileSchema(
        "a base address of combining marks that many references use", .json,
        fails: "combining marks",
        ##"{"$id":"a\##("\u{301}\u{316}" * 400)","anyOf":[\##(repeated(1_000, ",") { _ in ##"{"$ref":"#"}"## })]}"##
    ),
    HostileSchema(
        "many large patterns", .json, fails: "too many patterns",
        #"{"anyOf":[\#(repeated(600, ",") { #"{"pattern":"a{300}\#($0)"}"# })]}"#),
]

@Suite("Limits of the schema parsers")
struct ParserLimitTests {
    @Test(arguments: protobufDescriptors + protobufTexts + avroSchemas + jsonSchemas)
    func `a schema that would cause unbounded work is rejected with an error that names the cause`(
        schema: HostileSchema
    ) {
        let error = #expect(throws: SchemaError.self) { _ = try parse(schema.type, schema.text()) }
        #expect(
            error?.description.contains(schema.cause) == true,
            "\(error?.description.prefix(200) ?? "")")
    }

    @Test func `a Protobuf descriptor is accepted if its group field has its own nested type`()
        throws
    {
        let file = Encoded.file(Encoded.message("M", groups: [".M.G0"]).with(3, .message("G0")))
        #expect(try parse(.protobuf, file).canonicalText.contains("optional group G0 = 1 {}"))
    }

    @Test(arguments: [(SchemaType.avro, #""int""#), (.json, "{}"), (.protobuf, "message M {}")])
    func `a schema parser stops when its operation is cancelled`(type: SchemaType, text: String)
        throws
    {
        let result = SchemaCancellation.withCheck({ true }) { Result { try parse(type, text) } }
        #expect(throws: SchemaError(SchemaCancellation.message)) { _ = try result.get() }
        _ = try parse(type, text)
    }

    @Test(arguments: [
        (SchemaType.avro, #"{"type":"array","items":"null"}"#, [0x80, 0x20, 0] as [UInt8]),
        (.protobuf, "message M { repeated int32 a = 1; }", [0] + Array(repeating: 8, count: 2_000)),
    ])
    func `a schema-based record decoder stops when its operation is cancelled`(
        type: SchemaType, text: String, payload: [UInt8]
    ) throws {
        let schema = try parse(type, text)
        let result = SchemaCancellation.withCheck({ true }) {
            Result { try schema.decode(payload: payload[...]) }
        }
        let error = #expect(throws: PayloadError.self) { _ = try result.get() }
        #expect(error?.description.contains(SchemaCancellation.message) == true)
        _ = try schema.decode(payload: payload[...])
    }
}

@Suite("Limits of the compatibility checks")
struct ComparisonLimitTests {
    @Test(arguments: [
        (SchemaType.avro, #""int""#), (.json, #"{"enum":[\#(repeated(300, ",") { "\($0)" })]}"#),
        (.protobuf, "message M {}"),
    ])
    func `a cancelled schema comparison stops and does not report compatibility`(
        type: SchemaType, text: String
    ) throws {
        let schema = try parse(type, text)
        let cancelled = SchemaCancellation.withCheck({ true }) {
            schema.incompatibilities(reading: schema)
        }
        #expect(cancelled.map(\.severity) == [.error])
        #expect(schema.incompatibilities(reading: schema).isEmpty)
    }

    @Test func `an incompatibility between recursive Avro schemas abbreviates a long field path`()
        throws
    {
        // The comparison reaches the last records of both cycles together after 40 × 41 steps.
        func cycle(length: Int, lastType: String) throws -> AnySchema {
            let records = (0..<length).reduce(#""n\#(length - 1).R""#) { inner, index in
                let value = #"{"name":"v","type":\#(index == 0 ? lastType : #""float""#)}"#
                return record("n\(index).R", #"{"name":"next","type":\#(inner)},\#(value)"#)
            }
            return try parse(.avro, records)
        }
        let reader = try cycle(length: 40, lastType: #""float""#)
        let paths = reader.incompatibilities(reading: try cycle(length: 41, lastType: #""double""#))
            .map(\.path)
        #expect(paths.contains { $0.hasPrefix("/...") })
        #expect(paths.allSatisfy { $0.utf8.count < 4_096 })
    }

    @Test
    func `a JSON Schema comparison stops when its cached differences exceed the memory limit`()
        throws
    {
        func union(_ type: String) throws -> AnySchema {
            let name = "n" * 1_900
            let fields = repeated(20, ",") { #""\#(name)\#($0)":{}"# }
            let required = type == "reader" ? repeated(20, ",") { #""\#(name)\#($0)""# } : ""
            let branches = repeated(60, ",") { _ in
                ##"{"properties":{"a":{"$ref":"#/definitions/d"}}}"##
            }
            return try parse(
                .json,
                #"{"definitions":{"d":{"properties":{\#(fields)},"required":[\#(required)]}},"anyOf":[\#(branches)]}"#
            )
        }
        let found = try union("reader").incompatibilities(reading: try union("writer"))
        #expect(found.map(\.kind) == ["COMPARISON_LIMIT_EXCEEDED"])
    }
}
