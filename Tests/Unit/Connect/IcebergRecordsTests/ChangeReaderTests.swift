import ConnectAPI
import ConnectorKit
import IcebergRecords
import Testing

struct ChangeReaderTests {
    private func actions(_ mode: ChangeReader.Mode, _ values: [SchemaAndValue]) throws
        -> [RecordChange.Action?]
    {
        try values.map { value in
            var reader = ChangeReader(mode: mode)
            return try reader.change(for: sinkRecord(value, key: json(#"{"serverName":"s"}"#)))?
                .action
        }
    }

    @Test func `append mode stores an envelope as it is and ignores tombstones`() throws {
        var reader = ChangeReader(mode: .append)
        let event = try envelope("d", before: "{}")
        #expect(try reader.change(for: sinkRecord(event)) == RecordChange(.append, row: event))
        #expect(try reader.change(for: sinkRecord(.null)) == nil)
    }

    @Test func `upsert mode unwraps schemaless change events`() throws {
        let events = try ["c", "r", "u", "d", "t", "m"].map { try envelope($0) }
        #expect(
            try actions(.upsert(), events + [.null]) == [
                .upsert, .upsert, .upsert, .delete, .truncate, nil, .delete,
            ])
        expectBadRecord("operation") { try actions(.upsert(), [envelope("x")]) }
    }

    @Test func `upsert mode unwraps an envelope with a schema, and reads the superseded header`()
        throws
    {
        let row = structure(["id": (.int32, .int32(1))])
        let schema = try #require(row.schema).optional()
        var record = sinkRecord(
            structure(
                name: "a.b.Envelope",
                [
                    "before": (schema, .null), "after": (schema, row.value),
                    "op": (.string, .string("c")),
                ]))
        record.record.headers = [
            Header(ChangeEventHeader.superseded, SchemaAndValue(.boolean, .boolean(true)))
        ]
        var reader = ChangeReader(mode: .upsert())
        let change = try reader.change(for: record)
        #expect(change?.row == row)
        #expect(change?.isSuperseded == true)
    }

    @Test func `heartbeats, transaction records and schema changes change no table`() throws {
        let records = try [
            structure(name: "io.debezium.connector.common.Heartbeat", [:]),
            structure(name: "io.debezium.connector.mysql.SchemaChangeValue", [:]),
            json(#"{"ts_ms":1}"#),
            json(#"{"status":"END","id":"1","event_count":1,"data_collections":[]}"#),
            json(#"{"source":{"connector":"mysql"},"ddl":"DROP TABLE t"}"#),
        ]
        #expect(try actions(.upsert(), records) == [nil, nil, nil, nil, nil])
    }

    @Test func `a row whose columns resemble an envelope is a row`() throws {
        let rows = try [json(#"{"op":"d","source":"web"}"#), json(#"{"ts_ms":1,"id":1}"#)]
        #expect(try actions(.upsert(), rows) == [.upsert, .upsert])
    }

    @Test func `the cdc field and the deleted marker select the action of a flattened record`()
        throws
    {
        let rows = try [
            #"{"_cdc":{"op":"I"}}"#, #"{"_cdc":{"op":"d"}}"#, #"{"__deleted":"true"}"#,
            #"{"__deleted":"false"}"#,
        ].map(json)
        #expect(
            try actions(.upsert(cdcField: "_cdc.op"), rows) == [.upsert, .delete, .delete, .upsert])
        expectBadRecord("'op'") { try actions(.upsert(cdcField: "op"), [json(#"{"op":"X"}"#)]) }
        expectBadRecord("'po'") { try actions(.upsert(cdcField: "po"), [json(#"{"op":"D"}"#)]) }
    }

    @Test func `only the tombstone that directly follows its delete event is skipped`() throws {
        for (key, offset, isSkipped) in [("1", 6, true), ("2", 6, false), ("1", 3, false)] {
            var reader = ChangeReader(mode: .upsert())
            _ = try reader.change(for: sinkRecord(envelope("d"), key: json("1"), offset: 5))
            let change = try reader.change(
                for: sinkRecord(.null, key: json(key), offset: Int64(offset)))
            #expect((change == nil) == isSkipped)
            #expect(
                try reader.change(for: sinkRecord(.null, key: json("1"), offset: 7))?.action
                    == .delete)
        }
    }
}
