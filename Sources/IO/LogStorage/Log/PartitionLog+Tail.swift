public import Bytes
internal import Journaling
internal import Model
internal import Ports

/// The log's *tail*: the newest small batches, which stay in memory until a flush writes them to the segment. The
/// journal makes these batches durable in the meantime (decision 0509).
extension PartitionLog {
    /// True if the active segment's file may lack the newest batches.
    public var hasTail: Bool { active.buffered != nil }

    /// True if a crash of the process could lose batches, because they are only in memory and the journal has not made
    /// them durable.
    public var hasUncommittedTail: Bool { hasTail && durableOffset < logEndOffset }

    /// True if the owner must flush the log at once, so that its in-memory tail does not reach its size limit.
    public var hasLargeTail: Bool { active.hasLargeTail }

    /// The bytes of the in-memory tail, for external invariant checkers. Each element has whole batches.
    public var tailPieces: [SharedBytes] {
        active.buffered?.tail.pieces(in: 0..<active.size) ?? []
    }

    /// Writes the batches that are only in memory (the log's tail) to the active segment's file. If this method throws,
    /// the batches stay in memory. Blocks on disk I/O.
    public func writeTail() throws(LogError) { try active.writeTail() }

    /// Frees the batches that `request.writeTail` has written, both in this log and in `request`. Call this before the
    /// sync, so that a slow sync keeps no memory in use.
    public func freeWrittenTail(of request: inout FlushRequest) {
        if !request.hasTail { request.tail = nil }
        active.trimTail()
    }

    /// Returns the memory budget `tailBudget` if the batches of an append of `count` bytes may stay in memory. Returns
    /// nil if the batches must be written at once. That is the case if file descriptors are scarce, or if the batches
    /// that are not durable yet would become too large for one write to the journal.
    func tailBudget(forAppending count: Int) -> TailBudget? {
        guard let tailBudget, fileSystem.descriptorPressure == .ample else { return nil }
        let (committed, segment) = (committedPoint, active)
        let start = committed.segment == segment.baseOffset ? committed.position : 0
        return segment.size - start + count < JournalState.commitBytesLimit ? tailBudget : nil
    }
}
