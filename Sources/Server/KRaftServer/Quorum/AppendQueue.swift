internal import Bytes
internal import LogDirectories
internal import LogStorage
internal import Model
private import Synchronization

/// A thread-safe queue that passes encoded batches from the controller to the quorum loop, which writes them to the
/// metadata log. It corresponds to Kafka's `BatchAccumulator`. The queue itself assigns the offsets, so the controller
/// never waits for that event loop.
///
/// The controller applies records to its state as soon as the queue has accepted them. Dropping a batch would make that
/// state differ from the log, so the queue drops batches only when this node's term as the Raft leader ends.
final class AppendQueue: Sendable {
    /// The size at which the queue rejects further appends.
    static let bytesMax = 32 << 20

    enum Rejection: Error, Equatable {
        case notLeader
        /// The base offset of the batches is no longer free. Raft has appended control records at that offset since the
        /// batches were encoded.
        case offsetTaken
        /// The queue has reached `bytesMax`, or its batches could not be written because the disk is full.
        case full
    }

    private struct State {
        /// The Raft term in which the queue accepts appends. The value is nil if this node is not the leader, or is not
        /// yet ready to append as the leader.
        var term: Term?
        var nextOffset = Offset.zero
        var batches: [SharedBytes] = []
        var bytes = 0
        var isDiskFull = false
    }

    private let state = Mutex(State())

    /// The offset that the next appended record will get.
    var nextOffset: Offset { state.withLock { $0.nextOffset } }

    /// Appends encoded batches to the queue. `offsets` is the offset range of their records, and must start at
    /// `nextOffset`.
    func add(_ batches: [SharedBytes], at offsets: Range<Offset>, in term: Term) throws(Rejection) {
        try state.withLock { (state) throws(Rejection) in
            guard state.term == term else { throw .notLeader }
            guard state.bytes < Self.bytesMax, !state.isDiskFull else { throw .full }
            guard state.nextOffset == offsets.lowerBound else { throw .offsetTaken }
            state.batches += batches
            state.bytes += batches.reduce(0) { $0 + $1.count }
            state.nextOffset = offsets.upperBound
        }
    }

    /// Empties the queue. Afterwards it accepts appends in `term`, or no appends if `term` is nil.
    func reset(term: Term?, nextOffset: Offset) {
        state.withLock { $0 = State(term: term, nextOffset: nextOffset) }
    }

    /// Calls `write` with the queued batches and the offset that follows their last record. Then empties the queue,
    /// unless `write` has thrown.
    ///
    /// `write` may append additional control records, and must return the new log end offset. `write` runs under the
    /// queue's lock, so that no concurrent append is assigned the offsets of these control records.
    func drain(_ write: ([SharedBytes], _ nextOffset: Offset) throws(LogError) -> Offset)
        throws(LogError)
    {
        try state.withLock { (state) throws(LogError) in
            state.isDiskFull = !state.batches.isEmpty
            let end = try write(state.batches, state.nextOffset)
            state = State(term: state.term, nextOffset: end)
        }
    }

    var isEmpty: Bool { state.withLock { $0.batches.isEmpty } }
}
