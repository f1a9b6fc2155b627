import Bytes
import Model
import Records
import Shares
import TestSupport
import Testing

@testable import Coordinators

@Suite("Dead-letter batches")
struct DeadLetterBatchTests {
    private func build(
        bytesMax: Int, _ original: (Offset) -> DeadLetterBatch.Original
    ) throws -> (batch: DeadLetterBatch, valueSizes: [Int?]) {
        let letters = [
            DeadLetterRange(offsets: 0..<2, deliveryCount: 1, cause: .rejected),
            DeadLetterRange(offsets: 5..<8, deliveryCount: 5, cause: .deliveryCountExceeded),
        ]
        let batch = try DeadLetterBatch(
            letters, of: .init(group: "g", partition: TopicPartition("t", 0)), at: Timestamp(1),
            bytesMax: bytesMax,
            original: original)
        var cursor = try RecordBatchView(batch.bytes).records()
        var sizes: [Int?] = []
        while let record = try cursor.next() { sizes.append(record.value?.count) }
        return (batch, sizes)
    }

    private func record(size: Int) -> DeadLetterBatch.Original {
        .record(key: nil, value: SharedBytes([UInt8](repeating: 7, count: size)))
    }

    @Test func `a dead-letter batch ends before it exceeds the topic's size limit`() throws {
        let (batch, sizes) = try build(bytesMax: 4_000) { _ in record(size: 1_000) }
        #expect(batch.ranges == [0..<2, 5..<6])
        #expect(sizes == [1_000, 1_000, 1_000])
        #expect(batch.bytes.count <= 4_000)
    }

    @Test func `a dead letter has no copy if the original is too large or unavailable`() throws {
        let (batch, sizes) = try build(bytesMax: 4_000) {
            $0 == 1 ? .unavailable : record(size: $0 == 0 ? 4_000 : 1)
        }
        #expect(sizes == [nil, nil, 1, 1, 1])
        #expect(batch.missingCopies == 2)
    }

    @Test func `a dead-letter batch ends at a deferred record`() throws {
        let (batch, _) = try build(bytesMax: 4_000) { $0 == 5 ? .deferred : record(size: 1) }
        #expect(batch.ranges == [0..<2])
    }
}
