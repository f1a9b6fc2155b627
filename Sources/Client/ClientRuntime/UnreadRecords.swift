internal import ClientCore
internal import Model
internal import Synchronization

/// A buffer of polled records that the application has not requested yet. The application has not seen these records,
/// so their offsets must not be committed.
final class UnreadRecords: Sendable {
    private struct State {
        /// The buffered records, as one non-empty array per fetched chunk. Each array belongs to a single partition.
        var chunks: [[ConsumerRecord]] = []
        var run = 0
        var index = 0
        /// True if the record before `index` was returned and may still be in process.
        var hasLast = false
        /// True if the consumer must poll before it returns another record.
        var isExpired = false
        var generation: UInt64 = 0

        /// Advances to the next chunk if the current one has been returned completely.
        mutating func dropFinishedChunk() {
            guard run < chunks.count, index == chunks[run].count else { return }
            chunks[run] = []
            (run, index) = (run + 1, 0)
        }
    }
    private let state = Mutex(State())

    /// Removes and returns the next record, or returns nil if the buffer is empty or has expired.
    func next() -> ConsumerRecord? {
        state.withLock { state in
            state.dropFinishedChunk()
            state.hasLast = state.run < state.chunks.count && !state.isExpired
            guard state.hasLast else { return nil }
            state.index += 1
            return state.chunks[state.run][state.index - 1]
        }
    }

    /// Ends the processing of the record that `next` returned last. An unprocessed record becomes unread again.
    func finishLast(isProcessed: Bool) {
        state.withLock { state in
            if state.hasLast, !isProcessed { state.index -= 1 }
            state.hasLast = false
        }
    }

    /// Replaces the buffer's contents, and returns their generation for `expire`.
    @discardableResult
    func fill(with chunks: [[ConsumerRecord]]) -> UInt64 {
        state.withLock { state in
            state = State(chunks: chunks, generation: state.generation + 1)
            return state.generation
        }
    }

    /// Makes `next` return nil until the next `fill`, unless the buffer has been filled since `generation`.
    func expire(_ generation: UInt64) {
        state.withLock { if $0.generation == generation { $0.isExpired = true } }
    }

    /// The offset of the first buffered record of each partition.
    var firstOffsets: [TopicPartition: Offset] { state.withLock { Self.firstOffsets($0) } }

    /// Returns the offset of each partition's first buffered record, and empties the buffer.
    func takeFirstOffsets() -> [TopicPartition: Offset] {
        state.withLock { state in
            defer { state = State(generation: state.generation) }
            return Self.firstOffsets(state)
        }
    }

    private static func firstOffsets(_ state: State) -> [TopicPartition: Offset] {
        var found: [TopicPartition: Offset] = [:]
        for run in state.run..<state.chunks.count {
            let index = run == state.run ? state.index : 0
            guard index < state.chunks[run].count else { continue }
            let first = state.chunks[run][index]
            if found[first.partition] == nil { found[first.partition] = first.offset }
        }
        return found
    }

    /// Discards the buffered records of a partition after a seek.
    func discard(_ partition: TopicPartition) {
        state.withLock { state in
            let keepsCurrent =
                state.chunks.dropFirst(state.run).first?.first?.partition != partition
            state.chunks = state.chunks[state.run...].filter { $0.first?.partition != partition }
            state.run = 0
            if !keepsCurrent { (state.index, state.hasLast) = (0, false) }
        }
    }
}
