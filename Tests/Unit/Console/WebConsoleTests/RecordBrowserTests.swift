import Bytes
import Model
import Records
import SchemaFormats
import TestSupport
import Testing
import TextFormats

@testable import WebConsole

extension FieldFilter {
    fileprivate func matches(_ found: FoundRecord) -> Bool? {
        matches(found, bytesMax: RecordLimits().documentBytes)
    }
}

struct FieldFilterTests {
    private static let order = """
        {"total": 120.50, "id": "9007199254740993", "paid": false, "note": null, "a.b": "x y",
         "placed": "2026-03-01T10:00:00Z", "items": [{"sku": "tea", "n": 2}, {"sku": "jam", "n": 10}]}
        """

    private func record(key: String? = "ann", value: String?) -> FoundRecord {
        FoundRecord(
            partition: 0,
            record: Record(
                offset: Offset(0), timestamp: Timestamp(0), key: key.map(SharedBytes.init(utf8:)),
                value: value.map(SharedBytes.init(utf8:)),
                headers: [RecordHeader("source", value: SharedBytes(utf8: "web"))]))
    }

    @Test(arguments: [
        "value.total = 120.5", "value.total>100", "value.total <= 120.5", "value.total != 7",
        "value.id = 9007199254740993", "value.id > 9007199254740992", "value.paid = false",
        "value.note = null", "value.items.sku = jam", "value.items.0.sku = tea",
        "value.items.n >= 10",
        "value.items.sku contains ea", #"value."a.b" = "x y""#, "value.placed > 2026-02-28",
        "key = ann and headers.source = web and value.paid exists",
    ])
    func `a record matches a filter whose conditions all hold`(text: String) throws {
        #expect(try FieldFilter(parsing: text).matches(record(value: Self.order)) == true)
    }

    @Test(arguments: [
        "value.total < 120.5", #"value.total = "120.50""#, "value.id = 9007199254740992",
        "value.missing != 1", "value.note exists", "value.items.sku != tea",
        "value.items.1.sku = tea",
        "value.items.5 exists", "value.items.-1 exists", "value.sku = tea", "value.paid = 0",
        "key = ann and headers.source = app", "headers.trace exists",
    ])
    func `a record does not match a filter with a condition that fails`(text: String) throws {
        #expect(try FieldFilter(parsing: text).matches(record(value: Self.order)) == false)
    }

    @Test(arguments: [
        "", "total = 1", "value.total", "value. = 1", "value.a =", "value.a == 1", #"value.a = "x"#,
        #"value.a = "\q""#, "value.a = 1 or value.b = 2", "value.a = 1 and", "value.a containsx",
        Array(repeating: "key exists", count: 11).joined(separator: " and "),
    ])
    func `a record filter with a syntax error is rejected`(text: String) {
        #expect(throws: FieldFilter.SyntaxError.self) { try FieldFilter(parsing: text) }
    }

    @Test func `a filter for a null value finds tombstones`() throws {
        let filter = try FieldFilter(parsing: "value = null")
        #expect([nil, "text"].map { filter.matches(record(value: $0)) } == [true, false])
    }

    @Test func `a filter's field path may omit the branch label of an Avro union`() throws {
        var found = record(value: "binary")
        found.decodedValue = .json(
            #"{"id":1,"city":{"shop.City":{"zip":1,"name":{"string":"Oslo"}}}}"#, schemaID: 1,
            schemaType: "AVRO", name: nil)
        #expect(try FieldFilter(parsing: "value.city.name = Oslo").matches(found) == true)
    }

    @Test func `a record filter is not evaluated for a value above the size limit`() throws {
        let large = record(value: String(repeating: "x", count: (1 << 20) + 1))
        #expect(try FieldFilter(parsing: "value exists").matches(large) == nil)
    }
}

struct RecordDataDecoderTests {
    @Test(
        arguments: [
            (RecordDataDecoder.integer, [0, 0, 0, 42], "42"), (.integer, [0xFF, 0xFE], "-2"),
            (.integer, [0x80, 0, 0, 0, 0, 0, 0, 0], "-9223372036854775808"),
            (.integer, [1, 2, 3], nil),
            (.integer, [], nil), (.float, [0x3F, 0xC0, 0, 0], "1.5"),
            (.float, [0x7F, 0xF8, 0, 0, 0, 0, 0, 0], #""NaN""#),
            (.uuid, Array(0..<16), #""00010203-0405-0607-0809-0a0b0c0d0e0f""#),
        ] as [(RecordDataDecoder, [UInt8], String?)])
    func `a fixed-size decoder decodes data of the right size and rejects other sizes`(
        decoder: RecordDataDecoder, bytes: [UInt8], shown: String?
    ) throws {
        #expect(try #require(decoder.decodeFixedSize(SharedBytes(bytes))).json == shown)
    }

    @Test(arguments: [
        (#""bytes","logicalType":"decimal","precision":9,"scale":2"#, #""09""#, "123.45"),
        (#""bytes","logicalType":"decimal","precision":9,"scale":3"#, #""\u00ff""#, "-0.001"),
        (#""int","logicalType":"date""#, "-1", #""1969-12-31""#),
        (#""int","logicalType":"time-millis""#, "3723004", #""01:02:03.004""#),
        (#""long","logicalType":"time-micros""#, "-5", "-5"),
        (#""long","logicalType":"timestamp-micros""#, "-1", #""1969-12-31T23:59:59.999999Z""#),
        (
            #""long","logicalType":"local-timestamp-nanos""#, "7",
            #""1970-01-01T00:00:00.000000007""#
        ),
        (
            #""long","logicalType":"timestamp-millis""#, "9223372036854775807",
            #""292278994-08-17T07:12:55.807Z""#
        ),
        (
            #""fixed","name":"d","size":12,"logicalType":"duration""#,
            #""\u0001\u0000\u0000\u0000\u0002\u0000\u0000\u0000\u00ed\u0003\u0000\u0000""#,
            #""P1M2DT1.005S""#
        ),
    ])
    func `an Avro logical type is shown in a human-readable form`(
        type: String, encoded: String, shown: String
    ) throws {
        let schema = try AnySchema(.avro, parsing: "{\"type\":\(type)}")
        let payload = try schema.encode(try JSONValue(parsing: encoded))
        #expect(try schema.decodeForDisplay(payload: payload[...]).text() == shown)
    }

    @Test func `a Protobuf decimal is shown as a number`() throws {
        let schema = try AnySchema(
            .protobuf,
            parsing: """
                syntax = "proto3";
                import "confluent/type/decimal.proto";
                message Order { confluent.type.Decimal total = 1; }
                """)
        let payload = try schema.encode(
            try JSONValue(parsing: #"{"total":{"value":"MDk=","scale":2}}"#))
        #expect(try schema.decodeForDisplay(payload: payload[...]).text() == #"{"total":123.45}"#)
    }
}

struct UsageHistoryTests {
    @Test func `a topic's throughput is unknown rather than zero after a failed sample`() {
        let rates = [Throughput(), nil].map { cluster in
            UsageHistory.Point(time: Timestamp(0), cluster: cluster, topics: [:], groups: [:])
                .throughput(of: "idle")?.recordsPerSecond
        }
        #expect(rates == [0, nil])
    }

    @Test func `a consumer group's lag is unknown rather than zero if it was not measured`() {
        let point = UsageHistory.Point(
            time: Timestamp(0), cluster: Throughput(), topics: [:],
            groups: ["behind": (5, nil), "partly measured": (2, nil)],
            measuredGroups: ["behind", "caught up"])
        let groups: [Identifier] = ["behind", "caught up", "partly measured", "absent"]
        #expect(groups.map { point.lag(of: $0)?.lag } == [5, 0, nil, nil])
    }
}
