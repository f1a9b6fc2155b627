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

    /// Writes the in-memory tail to the active segment's file. If this method throws, the tail stays. Blocks on disk
    /// I/O.
    public func writeTail() throws(LogError) { try active.writeTail() }

    /// Frees the batches that `request.writeTail` has written, both in this log and in `request`. Call this before the
    /// sync, so that a slow sync keeps no memory in use.
    public func freeWrittenTail(of request: inout FlushRequest) {
        if !request.hasTail { request.tail = nil }
        active.trimTail()
    }

    /// Returns `tailBudget` if an append of `count` bytes may stay in memory, and nil otherwise. The batches that are
    /// not durable yet must remain small enough for the journal, and file descriptors must not be scarce.
    func tailBudget(forAppending count: Int) -> TailBudget? {
        guard let tailBudget, fileSystem.descriptorPressure == .ample else { return nil }
        let (committed, segment) = (committedPoint, active)
        let start = committed.segment == segment.baseOffset ? committed.position : 0
        return segment.size - start + count < JournalState.commitBytesLimit ? tailBudget : nil
    }
}
