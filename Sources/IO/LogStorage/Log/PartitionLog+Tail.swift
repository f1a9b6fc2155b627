public import Bytes
internal import Journaling
public import LogDirectories
internal import LogIntegrity
internal import Model
internal import Ports

/// The methods that manage the log's tail. The journal makes the tail durable until a flush writes it to the segment
/// (decision 0509).
extension PartitionLog {
    /// True if the log has a tail.
    public var hasTail: Bool { active.buffered != nil }

    /// True if a crash of the process could lose batches, because they are in the tail and the journal has not made
    /// them durable.
    public var hasUncommittedTail: Bool { hasTail && durableOffset < logEndOffset }

    /// True if the log must be flushed at once, so that the tail does not reach its size limit.
    public var hasLargeTail: Bool { active.hasLargeTail }

    /// The pieces of the log's tail. Each element contains only complete batches. This property exists for external
    /// invariant checkers.
    public var tailPieces: [SharedBytes] {
        active.buffered?.tail.pieces(in: 0..<active.size) ?? []
    }

    /// Writes the tail to the active segment's file. If this method throws, the tail stays in memory. Blocks on disk
    /// I/O.
    public func writeTail() throws(LogError) { try active.writeTail() }

    /// Frees the memory of the tail's batches that have been written to the segment file. Both this log and `request`
    /// refer to that memory.
    ///
    /// Call this method after `request.writeTail` and before syncing the file, so that the memory is not held during a
    /// slow sync.
    public func freeWrittenTail(of request: inout FlushRequest) {
        if !request.hasTail { request.tail = nil }
        active.trimTail()
    }

    /// Decides whether an append of `count` bytes can be added to the tail. If so, returns the memory budget to charge
    /// for these bytes.
    ///
    /// Returns nil if the append must be written to the segment file at once, which happens in these cases:
    ///
    /// - The log has no memory budget.
    /// - File descriptors are scarce.
    /// - After the append, the log's non-durable bytes would not fit into a single write to the journal.
    func tailBudget(forAppending count: Int) -> TailBudget? {
        guard let tailBudget, fileSystem.descriptorPressure == .ample else { return nil }
        let (committed, segment) = (committedPoint, active)
        let start = committed.segment == segment.baseOffset ? committed.position : 0
        return segment.size - start + count < JournalState.commitBytesLimit ? tailBudget : nil
    }
}
