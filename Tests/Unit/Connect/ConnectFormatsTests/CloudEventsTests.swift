import ConnectAPI
import ConnectFormats
import Testing

/// The expected events have the same bytes as the events that Debezium 3.6 writes for such records.
@Suite("The CloudEvents converter")
struct CloudEventsTests {
    private static let plain = [
        "json.schemas.enable": "false", "extension.attributes.enable": "false",
    ]
    private static let head =
        #"{"id":"name:shop;lsn:7;txId:5;sequence:null","source":"/debezium/postgresql/shop","specversion":"1.0","#
        + #""type":"io.debezium.connector.postgresql.DataChangeEvent","time":"2023-11-14T22:13:20.120Z","#
        + #""datacontenttype":"application/json","#

    private func converter(_ settings: [String: String]) throws -> any Converter {
        try PluginRegistry(CloudEventsPlugins.all).makeConverter(
            "CloudEventsConverter", properties: settings, isKey: false)
    }

    private func makeStruct(_ name: String?, _ fields: KeyValuePairs<String, SchemaAndValue>)
        -> SchemaAndValue
    {
        var builder = SchemaBuilder(.struct, name: name)
        for (name, field) in fields { builder.addField(name, field.schema ?? .optionalString) }
        return SchemaAndValue(Struct(builder.build(), values: fields.map(\.value.value)))
    }

    private func text(_ text: String) -> SchemaAndValue { SchemaAndValue(.string, .string(text)) }
    private func long(_ number: Int64) -> SchemaAndValue { SchemaAndValue(.int64, .int64(number)) }
    private var row: SchemaAndValue { makeStruct("Value", ["id": long(1)]) }

    private func source(_ connector: String = "postgresql") -> SchemaAndValue {
        makeStruct(
            "Source",
            [
                "connector": text(connector), "name": text("shop"),
                "ts_ms": long(1_700_000_000_120), "txId": long(5),
                "lsn": long(7), "row": SchemaAndValue(.int32, .int32(0)), "xmin": .null,
            ])
    }

    private func change(_ connector: String = "postgresql") -> SchemaAndValue {
        let transaction = makeStruct(
            nil, ["id": text("5:7"), "total_order": long(1), "data_collection_order": long(2)])
        return makeStruct(
            "t.Envelope",
            [
                "before": .null, "after": row, "source": source(connector),
                "transaction": transaction, "op": text("c"),
            ])
    }

    private func encode(
        _ data: SchemaAndValue, _ settings: [String: String], headers: [Header] = []
    ) throws -> String? {
        try converter(settings).encode(data, topic: "t", headers: headers).map {
            String(decoding: $0, as: UTF8.self)
        }
    }

    @Test func `a change event's source and transaction fields become CloudEvents extensions`()
        throws
    {
        let extensions =
            #""iodebeziumop":"c","iodebeziumconnector":"postgresql","iodebeziumname":"shop","#
            + #""iodebeziumtsms":"1700000000120","iodebeziumtxId":"5","iodebeziumlsn":"7","iodebeziumrow":0,"#
            + #""iodebeziumxmin":null,"iodebeziumtxid":"5:7","iodebeziumtxtotalorder":"1","#
            + #""iodebeziumtxdatacollectionorder":"2","#
        let data = #""data":{"before":null,"after":{"id":1}}}"#
        #expect(
            try encode(change(), ["json.schemas.enable": "false"]) == Self.head + extensions + data)
        #expect(try encode(change(), Self.plain) == Self.head + data)
    }

    @Test func `an outbox CloudEvent takes its metadata from headers and its data from the value`()
        throws
    {
        let headers = [
            Header("source", source()), Header("op", text("c")), Header("id", text("abc")),
        ]
        let settings = Self.plain.merging(["metadata.source": "header,type:generate"]) { $1 }
        let head = Self.head.replacing("name:shop;lsn:7;txId:5;sequence:null", with: "abc")
        #expect(try encode(row, settings, headers: headers) == head + #""data":{"id":1}}"#)
        #expect(throws: ConnectError.self) {
            try encode(row, settings, headers: headers.dropLast())
        }
    }

    @Test
    func `the CloudEvents converter returns null for a heartbeat and rejects a flattened row`()
        throws
    {
        for data in [
            .null, makeStruct("io.debezium.connector.common.Heartbeat", ["ts_ms": long(1)]),
        ] {
            #expect(try encode(data, [:]) == nil)
        }
        for data in [row, text("flattened"), change("unknown")] {
            #expect(#expect(throws: ConnectError.self) { try encode(data, [:]) }?.kind == .data)
        }
    }

    @Test func `decoding a CloudEvent restores its attributes and its structured data`() throws {
        let converter = try converter([:])
        let event = try converter.decode(converter.encode(change(), topic: "t"), topic: "t").value
            .struct
        #expect(
            event?["iodebeziumop"] == .string("c") && event?["data"]?.struct?["after"] == row.value)
        #expect(throws: ConnectError.self) {
            try converter.decode(Array(#"{"id":"1"}"#.utf8), topic: "t")
        }
    }

    @Test(arguments: [
        ["serializer.type": "avro"], ["data.serializer.type": "avro"],
        ["metadata.source": "value,id"],
    ])
    func `the CloudEvents converter rejects incomplete settings`(settings: [String: String]) {
        #expect(#expect(throws: ConnectError.self) { try converter(settings) }?.kind == .config)
    }

    @Test(arguments: [
        (["data.serializer.type": "avro"], "avro.schema.registry.url"),
        (["json.schemas.enable": "maybe"], "json.schemas.enable"),
    ])
    func `the CloudEvents converter names a setting of its data converter with the prefix`(
        settings: [String: String], name: String
    ) {
        let error = #expect(throws: ConnectError.self) { try converter(settings) }
        #expect(error?.message.contains(name) == true)
    }
}
