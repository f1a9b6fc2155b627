import ConnectAPI
import ConnectFormats
import Testing

@Suite struct UnionTests {
    @Test func `a union with two values is a data error instead of losing its second value`() throws
    {
        var builder = SchemaBuilder(.struct, name: "io.confluent.connect.avro.Union")
        builder.addField("long", .optionalInt64)
        builder.addField("string", .optionalString)
        let schema = builder.build()
        let options = AvroOptions(writesMetadata: true, isEnhanced: false)
        let encoder = AvroRecordEncoder(options: options)
        func encode(_ values: [Value]) throws -> [UInt8] {
            try encoder.encode(SchemaAndValue(Struct(schema, values: values)))
        }
        #expect(try encode([.null, .string("a")]).last == UInt8(ascii: "a"))
        let error = #expect(throws: ConnectError.self) { try encode([.int64(1), .string("a")]) }
        #expect(error?.kind == .data)
    }
}
