import ConnectAPI
import ConnectFormats
import Testing

/// The rules of docs/connectors/values.md: by default, a plug-in carries a value unchanged or rejects the record.
@Suite struct ExactValueTests {
    private static let rank = Schema.optionalInt32.modified { $0.defaultValue = .int32(7) }
    private let rowWithNull = SchemaAndValue(
        Struct(.struct(["at": .int64, "rank": rank]), values: [.int64(1), .null]))

    private func transformed(_ name: String, _ config: [String: String], _ data: SchemaAndValue)
        throws -> ConnectRecord?
    {
        try registry.makeTransformation(name, properties: config).apply(
            ConnectRecord(topic: "t", value: data))
    }

    private func json(_ config: [String: String] = [:]) throws -> any Converter {
        try registry.makeConverter("JsonConverter", properties: config, isKey: false)
    }

    private func decoded(_ payload: String, as type: String, _ config: [String: String] = [:])
        throws -> Value
    {
        let record = #"{"schema":{"type":"\#(type)"},"payload":\#(payload)}"#
        return try json(config).decode(Array(record.utf8), topic: "t").value
    }

    @Test(arguments: [
        ("Cast$Value", ["spec": "rank:string"]), ("ExtractField$Value", ["field": "rank"]),
        ("Flatten$Value", [:]),
        ("HeaderFrom$Value", ["fields": "rank", "headers": "h", "operation": "move"]),
        ("InsertField$Value", ["topic.field": "topic"]), ("MaskField$Value", ["fields": "at"]),
        ("ReplaceField$Value", ["exclude": "at"]),
        ("SetSchemaMetadata$Value", ["schema.name": "n"]),
        ("TimestampConverter$Value", ["field": "at", "target.type": "unix"]),
        ("ValueToKey", ["fields": "rank"]),
    ])
    func `a transform replaces null with the default only if its setting is true`(
        name: String, config: [String: String]
    ) throws {
        func hasDefault(_ config: [String: String]) throws -> Bool {
            let record = try #require(try transformed(name, config, rowWithNull))
            let parts = [record.key, record.value] + record.headers.map(\.value)
            return parts.contains { $0.value.literalText.contains("7") }
        }
        #expect(try !hasDefault(config))
        #expect(try hasDefault(config.merging(["replace.null.with.default": "true"]) { $1 }))
    }

    @Test func `the JSON converter keeps null in an optional field that has a default`() throws {
        #expect(
            try json().decode(json().encode(rowWithNull, topic: "t"), topic: "t") == rowWithNull)
    }

    @Test func `the JSON converter writes the default of a required field that is not set`() throws
    {
        let row = Struct(.struct(["rank": Self.rank.modified { $0.isOptional = false }]))
        let bytes = try json(["schemas.enable": "false"]).encode(SchemaAndValue(row), topic: "t")
        #expect(bytes == Array(#"{"rank":7}"#.utf8))
    }

    @Test func `the JSON converter invents no default for a field of a null struct`() throws {
        let schema = Schema.struct(["rank": Self.rank.modified { $0.isOptional = false }])
        let row = SchemaAndValue(schema.modified { $0.isOptional = true }, .null)
        let field = try #require(try transformed("ExtractField$Value", ["field": "rank"], row))
        #expect(throws: ConnectError.self) { try json().encode(field.value, topic: "t") }
        let replacing = try json(["schemas.enable": "false", "replace.null.with.default": "true"])
        #expect(try replacing.encode(field.value, topic: "t") == Array("7".utf8))
    }

    @Test(arguments: [
        ([:], "2.56"), (["decimal.format": "BASE64"], #""AQA=""#),
        (["exact.values": "false"], #""AQA=""#),
    ])
    func `a decimal in JSON without a schema is a number unless a setting selects Base64`(
        settings: [String: String], expected: String
    ) throws {
        let price = SchemaAndValue(
            .decimal(scale: 2), .decimal(BigDecimal(unscaled: 256, scale: 2)))
        let converter = try json(settings.merging(["schemas.enable": "false"]) { $1 })
        #expect(try converter.encode(price, topic: "t") == Array(expected.utf8))
    }

    @Test(arguments: [
        "12345678901234567890", "-9223372036854775809", "1000000000000000000000",
        "1234567890.123456789",
        "9007199254740993.0", "0.10000000000000001", "1E+400", "1E-400", "0.1",
        "0.30000000000000004", "-0.0",
    ])
    func `a schemaless JSON number is written again with all its digits`(number: String) throws {
        let (converter, record) = (
            try json(["schemas.enable": "false"]), Array(#"{"n":[\#(number)]}"#.utf8)
        )
        #expect(try converter.encode(converter.decode(record, topic: "t"), topic: "t") == record)
    }

    @Test(arguments: [
        ("128", "int8"), ("1.5", "int32"), ("9223372036854775808", "int64"), ("1e30", "int64"),
        ("16777217", "float"), ("1234567.89", "float"), ("1e39", "float"), ("1e-50", "float"),
        ("9007199254740993", "double"), ("1234567890.123456789", "double"), ("1e400", "double"),
    ])
    func `a JSON number that its type cannot hold is an error unless exact values are waived`(
        number: String, type: String
    ) throws {
        #expect(#expect(throws: ConnectError.self) { try decoded(number, as: type) }?.kind == .data)
        #expect(try !decoded(number, as: type, ["exact.values": "false"]).isNull)
    }

    @Test(arguments: [
        ("1.0e2", "int8", Value.int8(100)), ("0.1", "float", .float32(0.1)),
        ("0", "float", .float32(0)),
        ("0.10000000149011612", "float", .float32(0.1)), ("0.100000001", "float", .float32(0.1)),
        ("1234567.62", "float", .float32(1_234_567.625)),
        ("0.10000000000000001", "double", .float64(0.1)),
        ("4.9E-324", "double", .float64(.leastNonzeroMagnitude)),
        ("9223372036854775808", "double", .float64(0x1p63)),
    ])
    func `a JSON number is accepted in every notation of a value of its type`(
        number: String, type: String, expected: Value
    ) throws {
        #expect(try decoded(number, as: type) == expected)
    }

    @Test func `a JSON member that the schema of its record lacks is an error`() {
        let record = #"{"schema":{"type":"struct","fields":[]},"payload":{"price":1}}"#
        let error = #expect(throws: ConnectError.self) {
            try json().decode(Array(record.utf8), topic: "t")
        }
        #expect(error?.message.contains("'price'") == true)
    }

    @Test(arguments: [
        (Value.int64(1 << 31), "int32"), (.float64(1.9), "int64"), (.float64(.nan), "int8"),
        (.float64(1e19), "int64"),
        (.int64(1 << 53 + 1), "float64"), (.float64(0.123456789), "float32"),
        (.float64(0.5), "boolean"),
        (.decimal(BigDecimal(unscaled: 15, scale: 1)), "int32"), (.timestamp(1 << 40), "int32"),
        (.decimal(BigDecimal(unscaled: 1_234_567_890_123_456_789, scale: 9)), "float64"),
        (.string("yes"), "boolean"), (.string("16777217"), "float32"),
    ])
    func `Cast names the field whose value it would alter`(value: Value, type: String) throws {
        let data = SchemaAndValue(nil, .map([MapEntry("price", value)]))
        let error = #expect(throws: ConnectError.self) {
            try transformed("Cast$Value", ["spec": "price:\(type)"], data)
        }
        #expect(error?.message.hasPrefix("Field 'price'") == true)
        #expect(
            try transformed("Cast$Value", ["spec": "price:\(type)", "exact.values": "false"], data)
                != nil)
    }

    @Test(arguments: [
        (Value.float64(2), "int8", Value.int8(2)), (.float64(0.1), "float32", .float32(0.1)),
        (.decimal(BigDecimal(unscaled: 1_230, scale: 2)), "float64", .float64(12.3)),
        (.decimal(BigDecimal(unscaled: 500, scale: 2)), "int16", .int16(5)),
        (.int8(2), "boolean", .boolean(true)),
        (.date(0), "string", .string("1970-01-01")),
    ])
    func `Cast converts a value that the new type holds`(
        value: Value, type: String, expected: Value
    ) throws {
        #expect(
            try transformed("Cast$Value", ["spec": type], SchemaAndValue(nil, value))?.value.value
                == expected)
    }

    @Test func `TimestampConverter takes the unit from the schema and does not cut microseconds`()
        throws
    {
        func converted(_ microseconds: Int64) throws -> Value? {
            let schema = Schema.int64.modified { $0.name = "io.debezium.time.MicroTimestamp" }
            let data = SchemaAndValue(schema, .int64(microseconds))
            return try transformed("TimestampConverter$Value", ["target.type": "Timestamp"], data)?
                .value.value
        }
        #expect(try converted(5_000) == .timestamp(5))
        #expect(throws: ConnectError.self) { try converted(5_001) }
    }

    @Test(arguments: [
        "007", "3.141592653589793", "1e5", "null", "12345678901234567890.5", "12", "[1,2]",
    ])
    func `a header is written again with the text that was read`(text: String) {
        let converter = SimpleHeaderConverter()
        let header = Header("h", converter.decodeHeader(Array(text.utf8), key: "h", topic: "t"))
        #expect(converter.encodeHeader(header, topic: "t") == Array(text.utf8))
    }

    @Test
    func `StringConverter rejects a value that is not text, and keeps the bytes of such a key`()
        throws
    {
        func decoded(isKey: Bool) throws -> Value {
            try registry.makeConverter("StringConverter", properties: [:], isKey: isKey).decode(
                [0xFF], topic: "t"
            ).value
        }
        #expect(try decoded(isKey: true) == .bytes([0xFF]))
        #expect(throws: ConnectError.self) { try decoded(isKey: false) }
    }

    @Test func `the text of a timestamp includes its milliseconds`() {
        #expect(Value.timestamp(1).javaText == "Thu Jan 01 00:00:00.001 UTC 1970")
    }

    @Test func `a plug-in records the value that a setting lets it alter`() throws {
        let recorder = AlteredValueRecorder()
        try recorder.record { _ = try json().encode(rowWithNull, topic: "t") }
        #expect(recorder.takeAlteration() == nil)
        try recorder.record {
            _ = try json(["replace.null.with.default": "true"]).encode(rowWithNull, topic: "t")
        }
        #expect(recorder.takeAlteration()?.contains("'rank'") == true)
        try recorder.record { _ = try decoded("128", as: "int8", ["exact.values": "false"]) }
        #expect(recorder.takeAlteration()?.contains("int8") == true)
    }
}
