internal import Bytes
internal import Model

/// The copy of a partition in an earlier restore point. A new chain copies every partition again, and a chain can also
/// repeat the copy of one partition. Until the backup has compared the two copies, the state keeps this description,
/// and retention keeps the chain of the earlier copy (docs/design/backup.md).
struct EarlierCopy: Equatable, Sendable {
    let chain: Int64
    /// The time of the last restore point that has this copy.
    let time: Timestamp
    var offsets: Range<Offset>
    /// The offsets that this copy lacks, because the leader could not serve them.
    let gaps: [Range<Offset>]
    let lastBatch: BatchFingerprint?
    let summary: RetentionSummary

    var offsetCount: Int64 { offsets.upperBound - offsets.lowerBound }

    /// Returns true if this copy has an offset that lies in one of the ranges.
    func hasOffset(in ranges: [Range<Offset>]) -> Bool {
        ranges.map { $0.clamped(to: offsets) }.contains { range in
            !range.isEmpty && !gaps.contains { $0.clamped(to: range) == range }
        }
    }
}

extension BackupState {
    /// Returns the gaps of a log that lie within `offsets`.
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
