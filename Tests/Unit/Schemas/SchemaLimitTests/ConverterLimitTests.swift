import ConnectAPI
import SchemaFormats
import Testing

@testable import ConnectFormats
@testable import RegistryClient

/// A schema and a small payload that would expand to a huge Connect value.
struct HostileRecord: Sendable, CustomTestStringConvertible {
    let schema: HostileSchema
    let payload: [UInt8]

    var testDescription: String { schema.testDescription }
}

private func avroArray(of items: String) -> String { #"{"type":"array","items":\#(items)}"# }

/// Returns the payload of an Avro array whose items are all `item`.
private func avroItems(_ count: Int, _ item: [UInt8]) -> [UInt8] {
    varint(2 * count) + Array(repeatElement(item, count: count).joined()) + [0]
}

private let jsonDecimal =
    #"{"type":"number","title":"org.apache.kafka.connect.data.Decimal","connect.type":"bytes","#
    + #""connect.parameters":{"scale":"149000"}}"#

private let protobufDecimal = """
    syntax = "proto3"; import "confluent/meta.proto"; import "confluent/type/decimal.proto";
    message M { confluent.type.Decimal d = 1 [(confluent.field_meta) = { params { key: "scale" value: "149000" } }]; }
    """

private let records = [
    HostileRecord(
        schema: HostileSchema(
            "values of an Avro union with many branches", .avro, fails: "too many values",
            avroArray(of: "[\(repeated(2_000, ",") { record("R\($0)", "") })]")),
        payload: avroItems(2_000, [0])),
    HostileRecord(
        schema: HostileSchema(
            "Avro items that occupy no bytes", .avro, fails: "too many",
            avroArray(of: record("R", ""))),
        payload: varint(1 << 40) + [0]),
    HostileRecord(
        schema: HostileSchema(
            "Avro records that double at each level", .avro, fails: "no Connect equivalent",
            doublingRecord(levels: 40)),
        payload: []),
    HostileRecord(
        schema: HostileSchema(
            "a JSON number with a huge scale", .json, fails: "too many values", jsonDecimal),
        payload: Array("1".utf8)),
    HostileRecord(
        schema: HostileSchema(
            "a long JSON title that many properties use", .json, fails: "no Connect equivalent",
            #"{"definitions":{"d":{"type":"string","title":"\#("t" * 200_000)"}},"properties":{"#
                + repeated(1_000, ",") { ##""p\##($0)":{"$ref":"#/definitions/d"}"## } + "}}"),
        payload: Array("{}".utf8)),
    HostileRecord(
        schema: HostileSchema(
            "a Protobuf decimal with a huge scale", .protobuf, fails: "too many values",
            protobufDecimal),
        payload: [0] + Encoded().with(1, Encoded().with(1, "a")).bytes),
]

@Suite("Limits of the schema converters")
struct ConverterLimitTests {
    private func read(_ payload: [UInt8], with schema: AnySchema) throws -> SchemaAndValue {
        func read<Format: RegistryFormat>(_ format: Format) throws -> SchemaAndValue {
            let record = FramedPayload(
                identifier: .id(1), schema: schema, payload: payload[...], subject: "s")
            return try format.read(record.payload, with: try format.makeReader(for: record))
        }
        let settings = ["schema.registry.url": "http://localhost"]
        switch schema.type {
        case .avro: return try read(AvroFormat(try AvroFormat.descriptor.config.parse(settings)))
        case .json:
            return try read(
                JSONSchemaFormat(try JSONSchemaFormat.descriptor.config.parse(settings)))
        case .protobuf:
            return try read(ProtobufFormat(try ProtobufFormat.descriptor.config.parse(settings)))
        }
    }

    @Test(arguments: records)
    func `a converter rejects a small record that would expand to a huge value`(
        record: HostileRecord
    )
        throws
    {
        let schema = try parse(record.schema.type, record.schema.text())
        let error = #expect(throws: ConnectError.self) {
            _ = try read(record.payload, with: schema)
        }
        #expect(error?.kind == .data)
        #expect(error?.message.contains(record.schema.cause) == true, "\(error?.message ?? "")")
    }

    @Test func `Avro map keys are compared as bytes rather than as Unicode strings`() throws {
        let keys = ["\u{E9}", "e\u{301}", "\u{301}\u{316}" * 50_000].map { Array($0.utf8) }
        let entries: [UInt8] = keys.flatMap { varint(2 * $0.count) + $0 + [1] }
        let data = try read(
            [6] + entries + [0], with: try parse(.avro, #"{"type":"map","values":"boolean"}"#))
        guard case .map(let decoded) = data.value else {
            throw ConnectError(.data, "The value is not a map.")
        }
        #expect(decoded.count == 3)
    }

    @Test func `a converter refuses to write a schemaless Avro record type that requires itself`()
        throws
    {
        let text = record(AvroOptions.anything, #"{"name":"a","type":"\#(AvroOptions.anything)"}"#)
        let schema = try AvroSchema(parsing: text)
        let writer = AvroValueWriter(
            schema: schema, options: AvroOptions(writesMetadata: true, isEnhanced: false))
        let error = #expect(throws: ConnectError.self) {
            _ = try writer.avroValue(.int8(1), nil, as: schema.root)
        }
        #expect(error?.message.contains("levels deep") == true)
    }

    @Test func `a converter refuses to write a Protobuf wrapper type that contains itself`() throws
    {
        let file = try ProtobufSchema(
            parsing: "package google.protobuf; message BoolValue { optional BoolValue v = 1; }")
        let options = ProtobufOptions(try ProtobufOptions.definition.parse([:]))
        let writer = ProtobufValueWriter(types: file.types, options: options)
        #expect(throws: ConnectError.self) {
            _ = try writer.messageFields(.boolean(true), as: file.messages[0])
        }
    }

    @Test func `the Protobuf converter rejects a struct with many different schemas of one name`()
        throws
    {
        var builder = SchemaBuilder(.struct, name: "M")
        for number in 0..<1_000 {
            builder.addField(
                "f\(number)", SchemaBuilder(.struct, name: "N", version: Int32(number)).build())
        }
        let options = ProtobufOptions(try ProtobufOptions.definition.parse([:]))
        let error = #expect(throws: ConnectError.self) {
            _ = try ProtobufSchemaWriter.text(for: builder.build(), options: options)
        }
        #expect(error?.message.contains("the same name") == true)
    }

    @Test func `a Protobuf type URL with many combining marks is rejected`() throws {
        let schema = try parse(
            .protobuf,
            #"import "google/protobuf/any.proto"; message M { optional google.protobuf.Any a = 1; }"#
        )
        let payload = [0] + Encoded().with(1, Encoded().with(1, "\u{301}\u{316}" * 50_000)).bytes
        let error = #expect(throws: PayloadError.self) {
            _ = try schema.decode(payload: payload[...])
        }
        #expect(error?.description.contains("combining marks") == true)
    }
}
