import ConnectAPI
import ConnectFormats
import Testing

/// The cases of docs/differences-from-kafka.md, in which Kafka Connect changes or loses data.
@Suite struct DeliberateDifferenceTests {
    private let json = JSONConverter(schemasEnabled: true)

    private func transformed(_ name: String, _ config: [String: String], _ data: SchemaAndValue)
        throws -> SchemaAndValue?
    {
        try registry.makeTransformation(name, properties: config).apply(
            ConnectRecord(topic: "t", value: data))?.value
    }

    @Test(arguments: [
        #"{"schema":{"type":"int32"},"payload":"12"}"#,
        #"{"schema":{"type":"string","optional":true},"payload":1}"#,
        #"{"schema":null,"payload":1} trailing"#, #"{"schema":null,"payload":007}"#,
        String(repeating: "[", count: 100_000),
    ])
    func `JSON of the wrong type or with invalid syntax is a data error`(text: String) {
        #expect(
            #expect(throws: ConnectError.self) { try json.decode(Array(text.utf8), topic: "t") }?
                .kind == .data)
    }

    @Test
    func `a round trip through the JSON converter preserves values that Kafka Connect alters`()
        throws
    {
        let members = Value.map([MapEntry("b", .null), MapEntry("a", .null)])
        for data in [SchemaAndValue(.float64, .float64(-.infinity)), SchemaAndValue(nil, members)] {
            #expect(try json.decode(json.encode(data, topic: "t"), topic: "t") == data)
        }
    }

    @Test
    func
        `a small record is a data error if its defaults or field names would expand it beyond the limit`()
        throws
    {
        let long = String(repeating: "x", count: 300_000)
        let items = [
            (#"{"type":"string","default":"\#(long)"}"#, "null"),
            (
                #"{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"20000"}}"#,
                "1"
            ),
            (
                #"{"type":"struct","fields":[{"type":"int8","optional":true,"field":"\#(long)"}]}"#,
                "{}"
            ),
        ]
        for (schema, element) in items {
            func record(_ count: Int) -> [UInt8] {
                let payload = Array(repeating: element, count: count).joined(separator: ",")
                return Array(
                    #"{"schema":{"type":"array","items":\#(schema)},"payload":[\#(payload)]}"#.utf8)
            }
            #expect(throws: ConnectError.self) { try json.decode(record(1_000), topic: "t") }
            #expect(try json.decode(record(10), topic: "t").value.kind == .array)
        }
        let nested = SchemaAndValue(nil, .map([MapEntry(long, .map([]))]))
        #expect(throws: ConnectError.self) { try transformed("Flatten$Value", [:], nested) }
    }

    @Test func `map keys that are NaN are equal, as in Java`() throws {
        let schema = #"{"type":"map","keys":{"type":"double"},"values":{"type":"int8"}}"#
        let record = #"{"schema":\#(schema),"payload":[["NaN",1],[0.5,2],["NaN",3]]}"#
        #expect(try json.decode(Array(record.utf8), topic: "t").value.javaText == "{NaN=3, 0.5=2}")
    }

    @Test func `records with the same JSON schema share one Schema instance`() throws {
        let records = try [Schema.optionalInt8, .optionalString, .optionalInt8].map {
            try json.decode(json.encode(SchemaAndValue($0, .null), topic: "t"), topic: "t")
        }
        #expect(records[0].schema === records[2].schema && records[1].schema == .optionalString)
    }

    @Test(arguments: ["12:30", "1,2", "[1] and more", String(repeating: "[", count: 100_000)])
    func `a header value with extra text after a literal is read as a string`(text: String) {
        #expect(SchemaAndValue(inferringFrom: text) == SchemaAndValue(.string, .string(text)))
    }

    @Test(arguments: [Value.array([.string(#"a"b\c"#)]), .date(-719_162), .timestamp(-1)])
    func `the header converter reads back the same value that it wrote`(value: Value) {
        #expect(SchemaAndValue(inferringFrom: value.literalText).value == value)
    }

    @Test
    func
        `values are converted to text in standard formats where Kafka Connect uses Java's formats`()
    {
        #expect(Value.date(-719_162).literalText == "0001-01-01")
        #expect(Value.bytes([1, 2]).javaText == "AQI=")
    }

    @Test
    func `a transform returns a value that matches its schema when the input has a logical type`()
        throws
    {
        let row = Struct(
            .struct(["price": .decimal(scale: 2)]),
            values: [.decimal(BigDecimal(unscaled: 5, scale: 2))])
        let masked = try transformed("MaskField$Value", ["fields": "price"], SchemaAndValue(row))
        #expect(masked?.value.struct?["price"] == .decimal(BigDecimal(unscaled: 0, scale: 2)))
        let cast = try transformed(
            "Cast$Value", ["spec": "int64"], SchemaAndValue(.timestamp, .timestamp(7)))
        #expect(cast == SchemaAndValue(.int64, .int64(7)))
    }
}
