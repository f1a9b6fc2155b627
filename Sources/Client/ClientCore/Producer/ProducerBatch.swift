internal import Bytes
internal import Model
internal import Records

/// The producer ID and epoch, which brokers use to detect duplicates (KIP-98).
struct ProducerIDAndEpoch: Hashable, Sendable {
    let id: ProducerID
    let epoch: Int16
}

/// A closed record batch and its delivery state. It is a class because the partition queue and requests share it.
final class ProducerBatch {
    let bytes: SharedBytes
    let tokens: [UInt64]
    let recordCount: Int32
    /// The number of bytes that the batch reserves in the producer's buffer.
    let bufferBytes: Int
    /// The time at which the producer received the first record. The delivery timeout starts then.
    let createdAt: Instant
    /// The index of the batch's first record, counted over all records appended to the producer. It determines whether
    /// a flush must wait for this batch.
    let firstAppend: UInt64

    /// The base sequence number with its producer ID and epoch. Nil until the batch is first sent.
    private(set) var sequence: (base: Int32, identity: ProducerIDAndEpoch)?
    var attempts = 0
    /// The ID of the in-flight request that carries the batch. Responses to other requests are stale for this batch.
    var requestID: UInt64?
    var lastFailure: String?
    /// True if an attempt ended with an unknown outcome, so the broker may have written the batch.
    var mayBeWritten = false

    init(
        bytes: SharedBytes, tokens: [UInt64], recordCount: Int32, bufferBytes: Int,
        createdAt: Instant, firstAppend: UInt64
    ) {
        self.bytes = bytes
        self.tokens = tokens
        self.recordCount = recordCount
        self.bufferBytes = bufferBytes
        self.createdAt = createdAt
        self.firstAppend = firstAppend
    }

    /// Writes the producer ID, epoch and base sequence into the header and updates the CRC. Encoded requests hold a
    /// copy of the bytes, so in-flight requests are not affected.
    func assignSequence(from base: Int32, identity: ProducerIDAndEpoch) {
        sequence = (base, identity)
        bytes.overwrite(identity.id.rawValue, at: RecordBatchHeader.FieldOffset.producerID)
        bytes.overwrite(identity.epoch, at: RecordBatchHeader.FieldOffset.producerEpoch)
        bytes.overwrite(base, at: RecordBatchHeader.FieldOffset.baseSequence)
        let crc = bytes.crc32c(RecordBatchHeader.FieldOffset.attributes..<bytes.count)
        bytes.overwrite(crc, at: RecordBatchHeader.FieldOffset.crc)
    }

    /// Splits the batch in two after a broker rejected it as too large. The records keep their sequence numbers, so the
    /// broker sees no gap.
    func splitInHalf() -> [ProducerBatch] {
        precondition(recordCount > 1, "a batch with one record cannot be split")
        let middle = tokens.count / 2
        return [subBatch(0..<middle), subBatch(middle..<tokens.count)]
    }

    private func subBatch(_ range: Range<Int>) -> ProducerBatch {
        let half = bufferBytes / 2
        let subBatch = ProducerBatch(
            bytes: encodeRecords(range), tokens: Array(tokens[range]),
            recordCount: Int32(range.count),
            bufferBytes: range.lowerBound == 0 ? half : bufferBytes - half, createdAt: createdAt,
            // Each preceding record in the batch advanced the record index by one.
            firstAppend: firstAppend + UInt64(range.lowerBound))
        subBatch.attempts = attempts
        subBatch.mayBeWritten = mayBeWritten
        if let sequence {
            let first = RecordBatchHeader.sequence(
                sequence.base, advancedBy: Int32(range.lowerBound))
            subBatch.assignSequence(from: first, identity: sequence.identity)
        }
        return subBatch
    }

    /// Encodes a range of the records as a new batch.
    private func encodeRecords(_ range: Range<Int>) -> SharedBytes {
        do {
            let whole = try RecordBatchView(bytes)
            var options = RecordBatchBuilder.Options()
            options.compression = whole.compression
            options.isTransactional = whole.isTransactional
            var builder = RecordBatchBuilder(options, capacity: bytes.count / 2)
            var records = try whole.records()
            var index = 0
            while let record = try records.next() {
                if range.contains(index) {
                    builder.append(
                        timestamp: record.timestamp, key: record.key, value: record.value,
                        headers: record.headers)
                }
                index += 1
            }
            return try builder.finish()
        } catch {
            preconditionFailure("the producer cannot re-encode its own batch: \(error)")
        }
    }

    /// Clears the batch's sequence number, so that the next send assigns one in the new producer epoch. This cannot
    /// create a duplicate: the preceding batch is not in the log, so this batch is not in the log either.
    func resetSequence() {
        sequence = nil
        mayBeWritten = false
    }
}
