internal import Bytes
internal import Model

/// A *tail*: the batches at the end of an active segment that are kept in memory and may not be in the segment's file
/// yet (decision 0509). The bytes of each append stay in a separate immutable buffer (a *piece*), so a read can return
/// these buffers without copying them.
struct SegmentTail: Sendable {
    /// The maximum size of a tail in bytes.
    static let sizeMax = 2 << 20
    /// The size in bytes at which a tail must be flushed immediately.
    static let urgentSize = 1 << 20
    /// The estimated bytes of memory that each append needs for bookkeeping while its batches are in the tail. The size
    /// of the batches is not included.
    private static let pieceOverhead = 80
    /// The extra disk space that writing the tail may need, because a file grows by whole blocks.
    static let blockSize = 4_096

    /// The byte position in the segment at which the tail starts. All earlier bytes are already in the segment's file.
    private(set) var start: Int
    /// The byte position in the segment at which the tail ends.
    private(set) var end: Int
    /// The bytes of each append, with the byte position in the segment at which they end.
    private var pieces: [(end: Int, bytes: SharedBytes)] = []

    init(at start: Int) { (self.start, end) = (start, start) }

    var isEmpty: Bool { start == end }

    /// The number of bytes that the tail uses up in the `TailBudget`. The value is the size of the batches plus a
    /// bookkeeping overhead and one disk block.
    var cost: Int {
        isEmpty ? 0 : Self.blockSize + end - start + pieces.count * Self.pieceOverhead
    }

    /// Returns the amount by which `cost` rises with an append of `count` bytes.
    func cost(ofAppending count: Int) -> Int {
        (isEmpty ? Self.blockSize : 0) + count + Self.pieceOverhead
    }

    /// Appends a copy of `bytes`. The argument is usually a slice of a large request or response buffer. Storing the
    /// slice itself would keep that whole buffer in memory.
    mutating func append(_ bytes: SharedBytes) {
        end += bytes.count
        pieces.append((end, bytes.detached()))
    }

    /// Frees the pieces below `position`, which is a byte position in the segment. A piece that extends beyond
    /// `position` is kept whole.
    mutating func removePieces(upTo position: Int) {
        let count = pieces.firstIndexAfter { $0.end > position }
        guard count > 0 else { return }
        start = pieces[count - 1].end
        pieces.removeFirst(count)
    }

    /// Returns the tail's bytes for the byte range `range` of the segment. The bytes are not copied.
    func pieces(in range: Range<Int>) -> [SharedBytes] {
        var found: [SharedBytes] = []
        guard !range.isEmpty else { return found }
        // Fast path: most reads request exactly the bytes of the most recent append, to send them to a follower or to
        // copy them to the journal.
        if range.upperBound == end, let last = pieces.last, last.bytes.count == range.count {
            return [last.bytes]
        }
        for (end, bytes) in pieces[pieces.firstIndexAfter { $0.end > range.lowerBound }...] {
            let begin = end - bytes.count
            guard begin < range.upperBound else { break }
            found.append(
                bytes[max(range.lowerBound, begin) - begin..<min(range.upperBound, end) - begin])
        }
        return found
    }
}
