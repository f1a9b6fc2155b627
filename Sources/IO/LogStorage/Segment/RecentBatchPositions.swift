internal import Model

/// A ring buffer that maps the offsets of a segment's latest batch boundaries to byte positions.
///
/// It avoids index lookups for fetches at the log end, mainly from followers, and for the high watermark. Both offsets
/// and positions ascend.
struct RecentBatchPositions {
    private struct Boundary {
        let offset: Offset
        let position: Int
    }

    private var ring: [Boundary] = []
    /// The array index of the oldest entry once the ring buffer is full.
    private var head = 0

    /// Records that the batches at or above `offset` start at `position`.
    mutating func record(_ offset: Offset, at position: Int) {
        let boundary = Boundary(offset: offset, position: position)
        if ring.count < LogLimits.recentBoundaries {
            ring.append(boundary)
        } else {
            ring[head] = boundary
            head = (head + 1) % ring.count
        }
    }

    /// Returns the cached byte position of `offset` in the segment, or nil if that exact offset is not cached.
    func position(of offset: Offset) -> Int? {
        var low = 0
        var high = ring.count
        while low < high {
            let middle = (low + high) / 2
            let boundary = ring[(head + middle) % ring.count]
            if boundary.offset == offset { return boundary.position }
            if boundary.offset < offset { low = middle + 1 } else { high = middle }
        }
        return nil
    }

    mutating func removeAll() {
        ring.removeAll()
        head = 0
    }
}

/// A cache of the positions at which recent reads ended, so that sequential reads need no index lookup.
///
/// A read trusts the cache, so an entry must not depend on a single batch header, whose base offset may be corrupt.
struct ReadPositionCache {
    private struct Hint {
        let offset: Offset
        let position: Int
    }

    private var hints: [Hint] = []
    private var oldest = 0

    /// Records that the batches at or above `offset` start at `position`.
    mutating func record(_ offset: Offset, at position: Int) {
        let hint = Hint(offset: offset, position: position)
        if let known = hints.firstIndex(where: { $0.position == position }) {
            hints[known] = hint
        } else if hints.count < LogLimits.readHints {
            hints.append(hint)
        } else {
            hints[oldest] = hint
            oldest = (oldest + 1) % hints.count
        }
    }

    func position(of offset: Offset) -> Int? {
        for hint in hints where hint.offset == offset { return hint.position }
        return nil
    }

    mutating func removeAll() {
        hints.removeAll()
        oldest = 0
    }
}
