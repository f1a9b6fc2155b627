internal import ClientCore
internal import Model
internal import Synchronization

/// A buffer of polled records that `Consumer.records` has not yielded yet. The application has not seen these records,
/// so their offsets must not be committed.
final class UnreadRecords: Sendable {
    private struct State {
        /// The buffered records, as one non-empty array per fetched chunk. Each array belongs to a single partition.
        var chunks: [[ConsumerRecord]] = []
        var run = 0
        var index = 0
    }
    private let state = Mutex(State())

    /// Removes and returns the next record, or returns nil if the buffer is empty.
    func next() -> ConsumerRecord? {
        state.withLock { state in
            guard state.run < state.chunks.count else { return nil }
            let record = state.chunks[state.run][state.index]
            state.index += 1
            if state.index == state.chunks[state.run].count {
                state.chunks[state.run] = []
                state.run += 1
                state.index = 0
            }
            return record
        }
    }

    func fill(with chunks: [[ConsumerRecord]]) {
        state.withLock { $0 = State(chunks: chunks) }
    }

    /// The offset of the first buffered record of each partition.
    var firstOffsets: [TopicPartition: Offset] { state.withLock { Self.firstOffsets($0) } }

    /// Returns the offset of each partition's first buffered record, and empties the buffer.
    func takeFirstOffsets() -> [TopicPartition: Offset] {
        state.withLock { state in
            defer { state = State() }
            return Self.firstOffsets(state)
        }
    }

    private static func firstOffsets(_ state: State) -> [TopicPartition: Offset] {
        var found: [TopicPartition: Offset] = [:]
        for run in state.run..<state.chunks.count {
            let first = state.chunks[run][run == state.run ? state.index : 0]
            if found[first.partition] == nil { found[first.partition] = first.offset }
        }
        return found
    }

    /// Discards the buffered records of a partition after a seek.
    func discard(_ partition: TopicPartition) {
        state.withLock { state in
            guard state.run < state.chunks.count else { return }
            var left = Array(state.chunks[state.run...])
            left[0].removeFirst(state.index)
            state = State(chunks: left.filter { $0.first?.partition != partition })
        }
    }
}
