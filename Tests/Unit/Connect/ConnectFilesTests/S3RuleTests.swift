import ConnectAPI
import Testing

@testable import ConnectFiles

@Suite("The S3 sink's rules")
struct S3RuleTests {
    private func config(_ settings: [String: String]) throws -> Config {
        let required = ["s3.bucket.name": "b", "format.class": "JsonFormat", "flush.size": "3"]
        return try S3Settings.definition.parse(required.merging(settings) { $1 })
    }

    private func record(field: Value) -> SinkRecord {
        let value = SchemaAndValue(nil, .map([MapEntry("f", field)]))
        return SinkRecord(
            ConnectRecord(topic: "renamed", value: value),
            origin: SinkPartition(topic: "orders", partition: 2), offset: 42)
    }

    @Test func `an S3 batch ends at the next scheduled rotation, counted from local midnight`()
        throws
    {
        let hour: Int64 = 3_600_000
        let schedule = ["rotate.schedule.interval.ms": "\(5 * hour)"]
        let cases: [(settings: [String: String], now: Int64, deadline: Int64)] = [
            ([:], hour, .max),
            (schedule, hour, 5 * hour),
            (schedule, 5 * hour, 10 * hour),
            (schedule, 25 * hour, 29 * hour),
            (schedule.merging(["timezone": "GMT+03:00"]) { $1 }, hour, 2 * hour),
            (["rotate.interval.ms": "7"], hour, hour + 7),
            (["rotate.interval.ms": "\(Int64.max)"], hour, .max),
            (["rotate.interval.ms": "7", "timestamp.extractor": "Record"], hour, .max),
        ]
        for (settings, now, deadline) in cases {
            let config = try config(settings)
            let policy = RotationPolicy(config, partitioner: try Partitioner(config))
            #expect(policy.deadline(forBatchAt: now) == deadline, "\(settings)")
        }
    }

    @Test func `an S3 rotation journal with a malformed line or unordered batches is rejected`() {
        let cases: [(text: String, entryCount: Int?)] = [
            ("", 0), ("0 -1 0 5\n1 7 9 5\n", 2), ("0 1 2\n", nil), ("0 1 2 x 3\n", nil),
            ("5 1 4 0\n", nil),
            ("-1 1 4 0\n", nil), ("0 1 4 0\n4 1 6 0\n", nil), ("0 1 99999999999999999999 0\n", nil),
        ]
        for (text, entryCount) in cases {
            #expect(RotationJournal.entries(in: Array(text.utf8))?.count == entryCount, "\(text)")
        }
    }

    @Test func `a partition field value that would escape its S3 directory is a data error`() throws
    {
        var partitioner = try Partitioner(
            config(["partitioner.class": "FieldPartitioner", "partition.field.name": "f"]))
        let cases: [(field: Value, directory: String?)] = [
            (.string("a b"), "f=a b"), (.int32(7), "f=7"), (.null, "f=null"),
            (.string(".."), "f=.."), (.string("a/../b"), nil), (.string("a\0"), nil),
            (.float64(1), nil),
        ]
        for (field, directory) in cases {
            let result = Result { () throws(ConnectError) in
                try partitioner.directory(of: record(field: field), time: 0)
            }.mapError { ConnectError($0.kind, "") }
            #expect(result == directory.map { .success($0) } ?? .failure(ConnectError(.data, "")))
        }
    }

    @Test func `an object key has the record's original topic even if a transform renamed it`()
        throws
    {
        let layout = ObjectLayout(try config(["s3.compression.type": "gzip"]))
        let key = layout.objectKey(startingWith: record(field: .null), in: "partition=2")
        #expect(key == "topics/orders/partition=2/orders+2+0000000042.json.gz")
    }
}
