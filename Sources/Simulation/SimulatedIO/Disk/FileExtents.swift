package import Bytes
internal import Model

/// The content of a file, stored as non-overlapping extents sorted by offset. Gaps read as zeros.
///
/// The value is copy-on-write, so keeping the durable content next to the visible content is cheap.
package struct FileExtents {
    private struct Extent {
        var start: Int
        var bytes: SharedBytes
        var end: Int { start + bytes.count }
    }

    /// The number of file extents above which the trailing extents are merged. This balances two costs: a write after
    /// an fsync copies the list of extents, and merging copies the bytes.
    private static let extentsMax = 32

    private var runs: [Extent] = []
    package private(set) var size = 0

    package func read(at offset: Int, count: Int) -> SharedBytes {
        let end = min(size, offset + count)
        guard offset < end else { return .empty }
        let first = firstIndex(endingAfter: offset)
        if first < runs.count, runs[first].start <= offset, runs[first].end >= end {
            return runs[first].bytes[offset - runs[first].start..<end - runs[first].start]
        }
        var writer = ByteWriter(capacity: end - offset)
        var position = offset
        for run in runs[first...] {
            guard run.start < end else { break }
            if run.start > position {
                writer.zeros(run.start - position)
                position = run.start
            }
            let upTo = min(end, run.end)
            writer.bytes(run.bytes[position - run.start..<upTo - run.start])
            position = upTo
        }
        if position < end { writer.zeros(end - position) }
        return writer.finish()
    }

    mutating func write(_ bytes: SharedBytes, at offset: Int) {
        guard !bytes.isEmpty else { return }
        let end = offset + bytes.count
        clear(offset..<end)
        runs.insert(Extent(start: offset, bytes: bytes), at: firstIndex(endingAfter: offset))
        size = max(size, end)
        if runs.count > Self.extentsMax { mergeTrailingExtents() }
    }

    /// Merges the file's trailing extents. Leading extents that are longer than all data after them are left alone, so
    /// that the same bytes are not copied on every merge.
    private mutating func mergeTrailingExtents() {
        let first = runs.firstIndex { $0.bytes.count <= size - $0.end } ?? 0
        let start = runs[first].start
        let joined = read(at: start, count: size - start)
        runs.replaceSubrange(first..., with: [Extent(start: start, bytes: joined)])
    }

    mutating func resize(to size: Int) {
        if size < self.size { clear(size..<self.size) }
        self.size = size
    }

    private func firstIndex(endingAfter offset: Int) -> Int {
        runs.firstIndexAfter { $0.end > offset }
    }

    private mutating func clear(_ range: Range<Int>) {
        var index = firstIndex(endingAfter: range.lowerBound)
        while index < runs.count, runs[index].start < range.upperBound {
            let run = runs.remove(at: index)
            if run.start < range.lowerBound {
                let kept = run.bytes[0..<range.lowerBound - run.start]
                runs.insert(Extent(start: run.start, bytes: kept), at: index)
                index += 1
            }
            if run.end > range.upperBound {
                let kept = run.bytes.suffix(from: range.upperBound - run.start)
                runs.insert(Extent(start: range.upperBound, bytes: kept), at: index)
                index += 1
            }
        }
    }
}
