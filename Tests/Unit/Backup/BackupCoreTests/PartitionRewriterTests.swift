import Bytes
import Model

import Testing

@testable import BackupCore
@testable import Records

struct PartitionRewriterTests {
    private static let start: Int64 = 5 << 30
    private static let offsets = [start + 1, start + 2, start + 7]
    private static let producer = ProducerID(1 << 62)

    /// Rewrites the records, appends the batches as a leader would, and returns the offsets of the records in the log.
    private func rewrite(keepsOffsets: Bool, written: Int64 = 0) throws -> (
        PartitionRewriter, [Int64], end: Int64
    ) {
        let positions: [Identifier: Int64] = [
            "deleted": 3, "middle": Self.start + 4, "ahead": .max,
        ]
        var rewriter = PartitionRewriter(
            Offset(Self.start)..<Offset(Self.start + 9),
            groups: positions.mapValues { GroupOffset(Offset($0), metadata: "") },
            producerID: Self.producer,
            keepsOffsets: keepsOffsets, written: Offset(written))
        var batches: [PartitionRewriter.Batch] = []
        for offset in [Self.start - 1] + Self.offsets {
            _ = rewriter.add(
                Record(offset: Offset(offset), timestamp: Timestamp(1), key: nil, value: nil))
            if offset == Self.offsets[0] { batches += try rewriter.takeBatches(isLast: false) }
        }
        batches += try rewriter.takeBatches(isLast: true)
        var rules = BatchValidationConfig()
        if keepsOffsets { rules.restoringProducerID = Self.producer.rawValue }
        var (found, end): ([Int64], Int64) = ([], written)
        var sequences: [Int32] = []
        for batch in batches {
            var view = try BatchValidator.validate(batch.bytes, rules: rules, now: Timestamp(1))
                .batch
            #expect(batch.baseOffset.rawValue == end && Int64(view.baseSequence) == end % (1 << 31))
            #expect(
                !sequences.suffix(5).contains(view.baseSequence),
                "the leader would drop a duplicate")
            sequences.append(view.baseSequence)
            view.stamp(baseOffset: Offset(end))
            var cursor = try view.records()
            while let record = try cursor.next() { found.append(record.offset.rawValue) }
            end = view.nextOffset.rawValue
        }
        return (rewriter, found, end)
    }

    @Test
    func
        `records and groups keep their offsets in a log that starts beyond the range of one batch`()
        throws
    {
        let (rewriter, found, end) = try rewrite(keepsOffsets: true)
        let expected: [Identifier: Int64] = [
            "deleted": 3, "middle": Self.start + 4, "ahead": Self.start + 9,
        ]
        #expect(found + [end] == Self.offsets + [Self.start + 9])
        #expect(rewriter.groupOffsets.mapValues(\.offset.rawValue) == expected)
    }

    @Test func `with new offsets each group continues at its first unprocessed record`() throws {
        let (rewriter, found, _) = try rewrite(keepsOffsets: false)
        let expected: [Identifier: Int64] = ["deleted": 0, "middle": 2, "ahead": 3]
        #expect(found == [0, 1, 2])
        #expect(rewriter.groupOffsets.mapValues(\.offset.rawValue) == expected)
    }

    @Test func `a resumed restore writes only the records after the end of the log`() throws {
        let (_, found, _) = try rewrite(keepsOffsets: true, written: Self.start + 3)
        #expect(found == [Self.start + 7])
    }

    @Test func `a leader rejects a restored batch whose records lie outside its offsets`() throws {
        var options = RecordBatchBuilder.Options()
        (options.producerID, options.producerEpoch, options.baseSequence) = (Self.producer, 0, 0)
        var builder = RecordBatchBuilder(options)
        builder.append(Record(offset: Offset(5), timestamp: Timestamp(1), key: nil, value: nil))
        let batch = try RecordBatchView(builder.finish())
        var header = batch.header
        header.lastOffsetDelta = 4
        var rules = BatchValidationConfig()
        rules.restoringProducerID = Self.producer.rawValue
        #expect(throws: BatchRejection.inconsistentCount(records: 1, lastOffsetDelta: 4)) {
            try BatchValidator.validate(
                header.batch(with: batch.payload), rules: rules, now: Timestamp(1))
        }
    }
}
