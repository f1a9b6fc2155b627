public import Bytes
internal import Journaling
internal import Model
internal import Ports

/// The log's *tail*: the newest small batches, which stay in memory until a flush writes them to the segment. The
/// journal makes these batches durable in the meantime (decision 0509).
extension PartitionLog {
    /// True if the newest batches are buffered in memory, and may not have been written to the active segment's file
    /// yet.
    public var hasTail: Bool { active.buffered != nil }

    /// True if a crash of the process could lose batches, because they are only in memory and the journal has not made
    /// them durable.
    public var hasUncommittedTail: Bool { hasTail && durableOffset < logEndOffset }

    /// True if the log must be flushed at once, so that the batches buffered in memory (the log's tail) do not reach
    /// their size limit.
    public var hasLargeTail: Bool { active.hasLargeTail }

    /// The log's newest record batches that are buffered in memory. Each element contains only complete batches. This
    /// property exists for external invariant checkers.
    public var tailPieces: [SharedBytes] {
        active.buffered?.tail.pieces(in: 0..<active.size) ?? []
    }

    /// Writes the batches that are only in memory (the log's tail) to the active segment's file. If this method throws,
    /// the batches stay in memory. Blocks on disk I/O.
    public func writeTail() throws(LogError) { try active.writeTail() }

    /// Frees the memory of the buffered batches that have been written to the segment file. Both this log and `request`
    /// refer to that memory.
    ///
    /// Call this method after `request.writeTail` and before syncing the file, so that the memory is not held during a
    /// slow sync.
    public func freeWrittenTail(of request: inout FlushRequest) {
        if !request.hasTail { request.tail = nil }
        active.trimTail()
    }

    /// Decides whether an append of `count` bytes can be buffered in memory. If so, returns the memory budget to charge
    /// for these bytes.
    ///
    /// Returns nil if the append must be written to the segment file at once, which happens in these cases:
    ///
    /// - The log has no memory budget.
    /// - File descriptors are scarce.
    /// - After the append, the log's non-durable bytes would not fit into a single write to the write-ahead journal.
    func tailBudget(forAppending count: Int) -> TailBudget? {
        guard let tailBudget, fileSystem.descriptorPressure == .ample else { return nil }
        let (committed, segment) = (committedPoint, active)
        let start = committed.segment == segment.baseOffset ? committed.position : 0
        return segment.size - start + count < JournalState.commitBytesLimit ? tailBudget : nil
    }
}
