import ConnectAPI
import Patterns
import Testing

@testable import ConnectDatagen

@Suite("The Datagen source's generators")
struct RecordGeneratorTests {
    private static let start = RecordGenerator.Position(count: 0, seed: 7)

    private func makeGenerator(type: String, at position: RecordGenerator.Position = start)
        throws(ConnectError) -> RecordGenerator
    {
        try RecordGenerator(
            schemaText: #"{"type":"record","name":"r","fields":[{"name":"f","type":\#(type)}]}"#,
            keyField: "f", position: position)
    }

    private func annotated(_ type: String, _ annotations: String) -> String {
        #"{"type":"\#(type)","arg.properties":{\#(annotations)}}"#
    }

    private func values(of type: String, count: Int = 200) throws -> [Value] {
        var generator = try makeGenerator(type: type)
        return try (0..<count).map { _ in try generator.next().key.value }
    }

    @Test func `every Datagen quickstart generates valid keyed records without a warning`() throws {
        for quickstart in Quickstart.all {
            var generator = try RecordGenerator(
                schemaText: quickstart.schemaText, keyField: quickstart.keyField,
                position: Self.start)
            for _ in 0..<20 {
                let (key, value) = try generator.next()
                try value.schema?.validate(value.value)
                #expect(
                    !key.value.isNull && key.value == value.value.struct?[quickstart.keyField],
                    "\(quickstart.name)")
            }
            #expect(generator.warnings == [], "\(quickstart.name)")
        }
    }

    @Test func `a record generator that resumes at a stored position produces the same sequence`()
        throws
    {
        for quickstart in Quickstart.all {
            var original = try RecordGenerator(
                schemaText: quickstart.schemaText, keyField: nil, position: Self.start)
            for _ in 0..<3 { _ = try original.next() }
            var resumed = try RecordGenerator(
                schemaText: quickstart.schemaText, keyField: nil, position: original.position)
            #expect(try original.next().value == resumed.next().value, "\(quickstart.name)")
        }
    }

    @Test func `an iteration annotation makes a field count by its step and wrap around`() throws {
        let cases: [(type: String, annotations: String, expected: [Value])] = [
            ("int", #""iteration":{"start":1,"restart":4}"#, [1, 2, 3, 1].map(Value.int32)),
            (
                "long", #""iteration":{"start":0,"restart":10,"step":4,"initial":2}"#,
                [2, 6, 0, 4].map(Value.int64)
            ),
            ("long", #""iteration":{"start":2,"restart":-1}"#, [2, 1, 0, 2].map(Value.int64)),
            (
                "int", #""iteration":{"start":2147483645}"#,
                [.max - 2, .max - 1, .max - 2].map(Value.int32)
            ),
            (
                "double", #""iteration":{"start":0,"restart":1,"step":0.5}"#,
                [0, 0.5, 0].map(Value.float64)
            ),
            ("boolean", #""iteration":{"start":false}"#, [false, true, false].map(Value.boolean)),
            (
                "string", #""iteration":{"start":9},"prefix":"<","suffix":">""#,
                ["<9>", "<10>"].map(Value.string)
            ),
        ]
        for (type, annotations, expected) in cases {
            #expect(try values(of: annotated(type, annotations), count: expected.count) == expected)
        }
    }

    @Test func `the data generator produces exactly the values that a schema annotation allows`()
        throws
    {
        let decimal =
            #"{"type":"bytes","logicalType":"decimal","precision":3,"scale":1,"#
            + #""arg.properties":{"range":{"min":-0.1,"max":0.1}}}"#
        let array =
            #"{"type":"array","items":\#(annotated("int", #""options":[5]"#)),"#
            + #""arg.properties":{"length":{"min":0,"max":2}}}"#
        let map =
            #"{"type":"map","values":\#(annotated("int", #""options":[5]"#)),"#
            + #""arg.properties":{"length":3,"keys":{"regex":"k"}}}"#
        let cases: [(type: String, expected: Set<Value>)] = [
            (annotated("int", #""range":{"min":-1,"max":2}"#), [.int32(-1), .int32(0), .int32(1)]),
            (annotated("boolean", #""odds":1"#), [.boolean(true)]),
            (annotated("string", #""options":["a","b"]"#), [.string("a"), .string("b")]),
            (
                annotated("string", #""regex":"x(y|zz)?""#),
                [.string("x"), .string("xy"), .string("xzz")]
            ),
            (annotated("string", #""regex":"a+b*","length":2"#), [.string("aa"), .string("ab")]),
            (#"["null",\#(annotated("long", #""options":[3]"#))]"#, [.null, .int64(3)]),
            (#"{"type":"enum","name":"e","symbols":["A","B"]}"#, [.string("A"), .string("B")]),
            (decimal, Set([-1, 0].map { .decimal(BigDecimal(unscaled: $0, scale: 1)) })),
            (array, [.array([]), .array([.int32(5)])]),
            (map, [.map([MapEntry("k", .int32(5))])]),
        ]
        for (type, expected) in cases { #expect(Set(try values(of: type)) == expected, "\(type)") }
    }

    @Test func `a generated string matches its regular expression`() throws {
        let patterns = [
            #"[A-Z]{2}\d{6}[a-c-]"#, #"\[[^0-9a-z],.\]"#, #"^(?:ab|c+){2,}$"#,
            #"\w+@x\.(com|org)\s\S\W\D"#, "[ä-ü]*?", "",
        ]
        for pattern in patterns {
            let matcher = try CapturingPattern(pattern)
            let regex = pattern.replacing(#"\"#, with: #"\\"#)
            for value in try values(of: annotated("string", #""regex":"\#(regex)""#), count: 50) {
                #expect(try matcher.matches(value.string ?? "not a string"), "\(pattern): \(value)")
            }
        }
    }

    @Test func `the error for an invalid or unbounded Datagen schema names the cause`() {
        let huge =
            #"{"type":"array","arg.properties":{"length":5000},"#
            + #""items":\#(annotated("string", #""length":5000"#))}"#
        let cases: [(type: String, cause: String)] = [
            (#"["null","r"]"#, "recursive"), (huge, "Lower the annotation length"),
            (annotated("int", #""range":{"min":3,"max":3}"#), "of r.f are invalid"),
            (annotated("int", #""range":{"max":9999999999}"#), "from -2147483648 to 2147483647"),
            (annotated("int", #""iteration":{"start":1,"step":0}"#), "step must lead"),
            (annotated("int", #""options":["a"]"#), "does not match the type"),
            (
                annotated("int", #""options":{"file":"/etc/passwd"}"#),
                "file of options is not supported"
            ),
            (annotated("string", #""regex":"(a{9999}){9999}""#), "too long"),
            (annotated("string", #""regex":"[z-a]""#), "invalid range"),
            (annotated("string", #""regex":"(a""#), "unmatched"),
            (annotated("string", #""regex":"a{2,1}""#), "invalid quantifier"),
            (
                annotated("string", #""regex":"\#(String(repeating: "(", count: 9_999))""#),
                "nested groups"
            ),
            (
                annotated("string", #""regex":"ab","length":3"#),
                "no string that has the annotated length"
            ),
        ]
        for (type, cause) in cases {
            let error = #expect(throws: ConnectError.self) { _ = try makeGenerator(type: type) }
            #expect(
                error?.kind == .config && error?.message.contains(cause) == true,
                "\(cause): \(error?.message ?? "")")
        }
    }

    @Test func `an unused Datagen annotation causes a warning that names its field`() throws {
        let warnings = try makeGenerator(type: annotated("int", #""regex":"a""#)).warnings
        #expect(
            warnings.map { $0.hasPrefix("The annotation regex of r.f has no effect.") } == [true])
    }
}
