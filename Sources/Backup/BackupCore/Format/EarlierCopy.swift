internal import Bytes
internal import Model

/// A description of an earlier backup copy of a partition (docs/design/backup.md).
///
/// The backup copies a partition again whenever it starts a new chain (a full backup followed by increments), and
/// sometimes also within a chain. It then compares the new copy with the earlier copy to detect lost records. Until
/// that comparison is done, the backup keeps both this description and the chain that contains the earlier copy.
struct EarlierCopy: Equatable, Sendable {
    let chain: Int64
    /// The time of the last restore point that contains this copy of the partition.
    let time: Timestamp
    var offsets: Range<Offset>
    /// The offset ranges that are missing from this copy of the partition. The backup skipped these ranges because the
    /// partition's leader could not serve them.
    let gaps: [Range<Offset>]
    let lastBatch: BatchFingerprint?
    let summary: RetentionSummary

    var offsetCount: Int64 { offsets.upperBound - offsets.lowerBound }

    /// Returns true if this backup copy of the partition contains at least one of the offsets in `ranges`.
    func hasOffset(in ranges: [Range<Offset>]) -> Bool {
        ranges.map { $0.clamped(to: offsets) }.contains { range in
            !range.isEmpty && !gaps.contains { $0.clamped(to: range) == range }
        }
    }
}

extension BackupState {
    /// Returns the ranges within `offsets` that the backup has skipped in a log, because the leader could not serve
    /// them.
    func gaps(of log: LogID, within offsets: Range<Offset>) -> [Range<Offset>] {
        (gaps[log] ?? []).map { $0.clamped(to: offsets) }.filter { !$0.isEmpty }
    }
}

extension EarlierCopy: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            chain: try reader.decode(), time: try reader.decode(), offsets: try reader.decode(),
            gaps: try reader.decode(),
            lastBatch: try reader.bool() ? BatchFingerprint(from: &reader) : nil,
            summary: try reader.decode())
    }

    func encode(to writer: inout ByteWriter) {
        writer.encode(chain)
        writer.encode(time)
        writer.encode(offsets)
        writer.encode(gaps)
        writer.bool(lastBatch != nil)
        if let lastBatch { writer.encode(lastBatch) }
        writer.encode(summary)
    }
}
