internal import Bytes
internal import Model
internal import Records

/// The identity of a record batch. An offset and a leader epoch do not identify a batch, because a broker that starts
/// from an old copy of its disk can assign the same offset and epoch to different records.
struct BatchFingerprint: Hashable, Sendable {
    let lastOffset: Offset
    /// The batch's CRC-32C, which covers its records, timestamps, producer ID and sequence number.
    let crc: UInt32
    /// The header of a compacted batch. The value is nil if the batch still had all its records when the backup copied
    /// it.
    ///
    /// The header is kept only in memory, so the value is also nil after the fingerprint is loaded from a backup. A
    /// loaded fingerprint must still equal the original fingerprint, so `==` ignores the header.
    private let compactedHeader: RecordBatchHeader?

    init(_ header: RecordBatchHeader) {
        (lastOffset, crc) = (header.lastOffset, header.crc)
        compactedHeader = header.hasAllRecords ? nil : header
    }

    /// Returns true if this fingerprint belongs to a compacted batch, and `original` can be the same batch before the
    /// compaction. Compaction preserves the offset range, the producer and the base sequence number of a batch.
    func mayBeCompactedForm(of original: RecordBatchHeader) -> Bool {
        guard let compacted = compactedHeader else { return false }
        return compacted.baseOffset == original.baseOffset
            && compacted.lastOffset == original.lastOffset
            && compacted.producerID == original.producerID
            && compacted.producerEpoch == original.producerEpoch
            && compacted.baseSequence == original.baseSequence
    }

    static func == (left: Self, right: Self) -> Bool {
        left.lastOffset == right.lastOffset && left.crc == right.crc
    }

    func hash(into hasher: inout Hasher) {
        hasher.combine(lastOffset)
        hasher.combine(crc)
    }
}

extension BatchFingerprint: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        lastOffset = try reader.decode()
        crc = try reader.uint32()
        compactedHeader = nil
    }

    func encode(to writer: inout ByteWriter) {
        writer.encode(lastOffset)
        writer.uint32(crc)
    }
}
