internal import Bytes
internal import LogDirectories
internal import Ports

/// A segment's tail, together with the `TailWriter` that appends it to the segment file. When this object is
/// deallocated, it returns the tail's memory to the `TailBudget`.
final class BufferedTail {
    fileprivate(set) var tail: SegmentTail
    fileprivate let writer: TailWriter
    /// The byte position in the segment up to which a flush of the tail has already been requested.
    fileprivate var requestedEnd: Int

    fileprivate init(_ tail: SegmentTail, _ writer: TailWriter) {
        self.tail = tail
        self.writer = writer
        requestedEnd = tail.start
        writer.budget.addTail()
    }

    deinit {
        writer.budget.release(tail.cost)
        writer.budget.removeTail()
    }

    var snapshot: SegmentSnapshot { SegmentSnapshot(tail, writer) }
}

/// The methods that manage an active segment's tail (decision 0509).
extension Segment {
    /// The number of bytes that are known to have been written to the segment file. The rest of the segment is in the
    /// tail.
    var writtenSize: Int { buffered?.tail.start ?? size }

    /// True if the tail must be flushed at once. That is the case if too many bytes were buffered since the last flush
    /// request.
    var hasLargeTail: Bool {
        buffered.map { $0.tail.end - $0.requestedEnd >= SegmentTail.urgentSize } ?? false
    }

    /// Appends `bytes` to the segment's tail. Returns false if the tail would exceed its size limit, or if `budget` has
    /// no space for the bytes.
    func buffer(_ bytes: SharedBytes, for file: any File, in budget: TailBudget) -> Bool {
        guard size - writtenSize + bytes.count <= SegmentTail.sizeMax else { return false }
        let target =
            buffered
            ?? BufferedTail(
                SegmentTail(at: size), TailWriter(file, writtenEnd: size, budget: budget))
        guard target.writer.budget.reserve(target.tail.cost(ofAppending: bytes.count)) else {
            return false
        }
        target.tail.append(bytes)
        buffered = target
        return true
    }

    /// Returns a snapshot of the tail, so that a flush can write it to the segment file. Returns nil if the segment has
    /// no tail.
    func tailForFlush() -> SegmentSnapshot? {
        buffered?.requestedEnd = size
        return buffered?.snapshot
    }

    /// Writes the tail to the segment file. If the write fails, the tail stays in memory. Blocks the calling thread on
    /// disk I/O.
    func writeTail() throws(LogError) {
        guard let buffered else { return }
        try onDisk { () throws(FileError) in try buffered.writer.write(buffered.tail) }
        self.buffered = nil
    }

    /// Frees the memory of the tail's batches that have already been written to the segment file.
    func trimTail() {
        guard let buffered else { return }
        let cost = buffered.tail.cost
        buffered.tail.removePieces(upTo: buffered.writer.writtenEnd)
        buffered.writer.budget.release(cost - buffered.tail.cost)
        if buffered.tail.isEmpty { self.buffered = nil }
    }

    /// Discards the tail. Called when a deleted or replaced log is closed.
    func discardTail() { buffered.take()?.writer.cancel() }

    /// Returns the segment's bytes in `range`, including any bytes in the tail.
    func bytes(in range: Range<Int>) throws(LogError) -> SharedBytes {
        if let buffered, range.lowerBound >= buffered.tail.start {
            return SharedBytes(joining: buffered.tail.pieces(in: range))
        }
        return try file().readExactly(at: Int64(range.lowerBound), count: range.count)
    }
}
