import Bytes
import ClientCore
import Compression
import Model
import Records
import TestSupport
import Testing
import WireMessages

@Suite("Producing transient records")
struct TransientRecordTests {
    private let records = [
        ProducerRecord(topic: "t", key: [1, 2, 3, 4, 5], value: [6], timestamp: Timestamp(9)),
        ProducerRecord(topic: "t", key: [], value: nil, timestamp: Timestamp(5)),
        ProducerRecord(topic: "t", key: [7], value: [], timestamp: Timestamp(5)),
        ProducerRecord(
            topic: "t", partition: 1, value: [8], headers: [RecordHeader("h", value: [1])],
            timestamp: Timestamp(7)),
    ]

    private func sendCopy(
        of record: ProducerRecord, token: Int, in harness: inout ClientTestHarness
    )
        throws
    {
        let transient = TransientRecord(
            topic: harness.core.producerHandle(forTopic: record.topic), partition: record.partition,
            key: record.key?.array, value: record.value?.array, headers: record.headers,
            timestamp: record.timestamp ?? Timestamp.none)
        _ = try harness.core.send(copying: transient, token: UInt64(token), now: harness.now)
    }

    @Test func `transient records form the same batches as producer records`() throws {
        let batches = try [false, true].map { isTransient in
            var harness = ProducerTests().makeHarness(leaders: [1, 1, 1])
            // The records of the first round wait for the topic's metadata.
            for _ in 0..<2 {
                for record in records {
                    if isTransient {
                        try sendCopy(of: record, token: 0, in: &harness)
                    } else {
                        _ = try harness.core.send(
                            record, token: 0, now: harness.now, wallTime: .none)
                    }
                }
                try harness.run()
            }
            try harness.advanceTime(by: .milliseconds(5))
            return try harness.pendingRequests.flatMap { try harness.batches($0) }
        }
        let recordCounts: [Int] = batches[0].map { Int($0.batch.recordCount) }
        #expect(recordCounts.reduce(0, +) == 8)
        #expect(batches[0].map(\.partition) == batches[1].map(\.partition))
        #expect(batches[0].map(\.batch.bytes) == batches[1].map(\.batch.bytes))
    }

    @Test func `the report of a failed batch returns the records of the batch`() throws {
        var harness = ProducerTests().makeHarness { $0.compression = .gzip }
        var expected = records
        for index in expected.indices {
            expected[index].partition = 0
            try sendCopy(of: expected[index], token: index, in: &harness)
        }
        try harness.advanceTime(by: .milliseconds(5))
        try harness.respondToProduce(.topicAuthorizationFailed)
        let report = try #require(harness.deliveries.first)
        #expect(report.tokens == [0, 1, 2, 3] && report.failedRecords() == expected)
        #expect(report[1..<3].failedRecords() == Array(expected[1..<3]))
    }

    @Test func `the report of a record that never reached a batch returns that record`() throws {
        var harness = ProducerTests().makeHarness()
        try sendCopy(of: records[3], token: 0, in: &harness)
        try harness.advanceTime(by: .milliseconds(50))
        #expect(harness.deliveries.flatMap { $0.failedRecords() } == [records[3]])
        #expect(throws: ClientError.unknownPartition(TopicPartition("t", 1), partitionCount: 1)) {
            try sendCopy(of: records[3], token: 1, in: &harness)
        }
    }
}
