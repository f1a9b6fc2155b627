internal import Bytes
internal import Model

/// The batches at the end of an active segment that are in memory, and may be missing from the segment's file
/// (decision 0509). The tail holds one immutable *piece* for each append, so a read can share the pieces.
struct SegmentTail: Sendable {
    /// The size in bytes that an in-memory tail may not exceed.
    static let sizeMax = 2 << 20
    /// The size in bytes at which an in-memory tail is flushed at once.
    static let urgentSize = 1 << 20
    /// The memory overhead in bytes of each append in the tail, in addition to its batches.
    private static let pieceOverhead = 80
    /// The disk space that a tail needs in addition to its bytes, because a file grows by whole blocks.
    private static let blockSize = 4_096

    /// The byte position in the segment at which the tail starts. The segment's file has all earlier bytes.
    private(set) var start: Int
    /// The byte position in the segment at which the tail ends.
    private(set) var end: Int
    /// The bytes of each append, with the byte position in the segment at which they end.
    private var pieces: [(end: Int, bytes: SharedBytes)] = []

    init(at start: Int) { (self.start, end) = (start, start) }

    var isEmpty: Bool { start == end }

    /// The number of bytes with which the tail counts against its `TailBudget`.
    var cost: Int {
        isEmpty ? 0 : Self.blockSize + end - start + pieces.count * Self.pieceOverhead
    }

    /// Returns the amount by which `cost` rises with an append of `count` bytes.
    func cost(ofAppending count: Int) -> Int {
        (isEmpty ? Self.blockSize : 0) + count + Self.pieceOverhead
    }

    /// Appends a copy of `bytes`, because `bytes` is usually a slice of a large request or response.
    mutating func append(_ bytes: SharedBytes) {
        end += bytes.count
        pieces.append((end, bytes.detached()))
    }

    /// Frees the bytes of each append that ends at or below the segment's byte position `position`.
    mutating func removePieces(upTo position: Int) {
        let count = pieces.firstIndexAfter { $0.end > position }
        guard count > 0 else { return }
        start = pieces[count - 1].end
        pieces.removeFirst(count)
    }

    /// Returns the bytes of the tail that lie in a byte range of the segment, without copying them.
    func pieces(in range: Range<Int>) -> [SharedBytes] {
        var found: [SharedBytes] = []
        guard !range.isEmpty else { return found }
        // The journal and the followers usually read exactly the newest append.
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
