public import Bytes
internal import LogIntegrity
public import Model
internal import Records

/// A corruption check for the record batches that a fetch reads from disk. Any thread can run the check.
///
/// The check verifies each batch's CRC and leader epoch. It also verifies that the batches are in offset order, have no
/// unexpected offset gaps, and stay within the response's offsets.
///
/// Two other checks are left to `PartitionLog.read`, which runs earlier:
///
/// - It verifies the base offset of the response's first batch, unless the batch's position is cached.
/// - If the log has offset gaps, it verifies the batches against the hashes that the log's manifest file stores for
///   them.
public struct ReadCheck: Sendable {
    public enum Outcome: Hashable, Sendable {
        /// All batches are valid, ignoring a partial batch at the end. The value is the total size in bytes of the
        /// valid batches.
        case valid(Int)
        /// A batch among these offsets is corrupt.
        case corrupt(Range<Offset>)
    }

    private let offsets: Range<Offset>
    private let isStartCached: Bool
    /// The size of the whole slice in bytes.
    private let size: Int
    private let epochs: LeaderEpochCache
    /// The offset ranges in which gaps between batches may be valid, for example after compaction.
    private var sparseRanges: [Range<Offset>] = []

    init(_ slice: LogSlice, in spans: SegmentSpans, epochs: LeaderEpochCache) {
        offsets = slice.start.offset..<max(slice.start.offset.next, slice.end)
        (size, isStartCached, self.epochs) = (slice.count, slice.isStartCached, epochs)
        spans.forEach(in: slice.start.position..<slice.start.position + slice.count) { span in
            if span.epoch == nil { sparseRanges.append(span.offsets) }
        }
    }

    /// Verifies the complete record batches in one part of a fetch response. `bytes` must begin at the start of a
    /// batch.
    public func verify(_ bytes: SharedBytes) -> Outcome {
        var batches = RecordBatchSequence(bytes)
        var start = offsets.lowerBound
        do throws(RecordBatchError) {
            while let batch = try batches.next() {
                let hasSuccessor = bytes.count - batches.position >= MemoryLayout<Int64>.size
                let following: Offset? =
                    hasSuccessor ? Offset(bytes.integer(at: batches.position)) : nil
                guard batch.isCRCValid(), matchesEpochCache(batch.header, epochs),
                    permits(batch.header, followedBy: following)
                else {
                    return .corrupt(
                        start..<max(start.next, min(batch.nextOffset, offsets.upperBound)))
                }
                start = batch.nextOffset
            }
            // A slice has only complete batches. A client would fetch its partial first batch again forever.
            let isCutOff = batches.position == 0 && bytes.count == size && size > 0
            return isCutOff ? .corrupt(start..<start.next) : .valid(batches.position)
        } catch {
            return .corrupt(start..<start.next)
        }
    }

    private func permits(_ batch: RecordBatchHeader, followedBy next: Offset?) -> Bool {
        guard batch.nextOffset <= offsets.upperBound else { return false }
        if isStartCached, batch.baseOffset < offsets.lowerBound { return false }
        guard let next, next != batch.nextOffset else { return true }
        return next > batch.nextOffset && sparseRanges.contains { $0.contains(batch.nextOffset) }
    }
}
