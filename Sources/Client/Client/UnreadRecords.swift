internal import ClientCore
internal import Model
internal import Synchronization

/// A buffer of polled records that `Consumer.records` has not yielded yet. The application has not seen these records,
/// so their offsets must not be committed.
final class UnreadRecords: Sendable {
    private struct State {
        /// The buffered records, as one non-empty array per fetched chunk. Each array belongs to a single partition.
        var runs: [[ConsumerRecord]] = []
        var run = 0
        var index = 0
    }
    private let state = Mutex(State())

    /// Removes and returns the next record, or returns nil if the buffer is empty.
    func next() -> ConsumerRecord? {
        state.withLock { state in
            guard state.run < state.runs.count else { return nil }
            let record = state.runs[state.run][state.index]
            state.index += 1
            if state.index == state.runs[state.run].count {
                state.runs[state.run] = []
                state.run += 1
                state.index = 0
            }
            return record
        }
    }

    func fill(with runs: [[ConsumerRecord]]) {
        state.withLock { $0 = State(runs: runs) }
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
        for run in state.run..<state.runs.count {
            let first = state.runs[run][run == state.run ? state.index : 0]
            if found[first.partition] == nil { found[first.partition] = first.offset }
        }
        return found
    }

    /// Discards the buffered records of a partition after a seek.
    func discard(_ partition: TopicPartition) {
        state.withLock { state in
            guard state.run < state.runs.count else { return }
            var left = Array(state.runs[state.run...])
            left[0].removeFirst(state.index)
            state = State(runs: left.filter { $0.first?.partition != partition })
        }
    }
}
