internal import Bytes
internal import Model

/// A description of an earlier backup of a partition, used to detect lost records (docs/design/backup.md).
///
/// The backup process sometimes copies a partition again, for example for each new full backup. It then compares the
/// new copy with the earlier copy. Until that comparison is done, the process keeps this description and the earlier
/// copy's backup chain.
struct EarlierCopy: Equatable, Sendable {
    let chain: Int64
    /// The time of the last restore point that uses this earlier backup of the partition.
    let time: Timestamp
    var offsets: Range<Offset>
    /// The gaps of this copy of the partition.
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
    /// Returns the gaps of a log within `offsets`.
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
