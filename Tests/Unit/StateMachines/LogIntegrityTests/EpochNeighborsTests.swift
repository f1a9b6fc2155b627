import LogIntegrity
import Model
import TestSupport
import Testing

@Suite("The check of a leader epoch against its neighbors")
struct EpochNeighborsTests {
    typealias Verdict = EpochNeighbors.Verdict

    /// Assesses each batch as recovery does, and returns the first verdict that is not `plausible`.
    private func firstFinding(in epochs: [Int32], checkpointed: Int32? = nil) -> [Int: Verdict] {
        let epochs = epochs.map { LeaderEpoch($0) }
        for index in epochs.indices {
            let verdict = EpochNeighbors(
                previous: index > 0 ? epochs[index - 1] : nil,
                following: Array(epochs.dropFirst(index + 1).prefix(2)),
                checkpointed: checkpointed.map { LeaderEpoch($0) }
            ).verdict(on: epochs[index])
            if verdict != .plausible { return [index: verdict] }
        }
        return [:]
    }

    @Test func `the batch whose leader epoch breaks the order is the corrupt batch`() {
        let table: [([Int32], [Int: Verdict])] = [
            ([-1, 0, 0, 2, 7], [:]),
            ([1, 1, 9, 1, 1], [2: .corrupt]),
            ([.min + 1, 1], [0: .corrupt]),
            ([.min + 1], [0: .corrupt]),
            ([9, 1, 1], [0: .corrupt]),
            ([1, 10, 2, 2], [1: .corrupt]),
            ([1, 3, 1, 3], [2: .corrupt]),
            ([3, 3, 0, 4], [2: .corrupt]),
            ([3, 3, 1], [2: .corrupt]),
            ([1, 2, 2, 1, 1], [3: .stale]),
        ]
        for (epochs, finding) in table { #expect(firstFinding(in: epochs) == finding, "\(epochs)") }
    }

    @Test
    func `the leader epoch checkpoint decides between two batches that contradict each other`() {
        let table: [([Int32], Int32, [Int: Verdict])] = [
            ([3, 1], 3, [1: .corrupt]),
            ([3, 1], 1, [0: .corrupt]),
            ([1, 3], 3, [0: .corrupt]),
            ([1, 3], 1, [:]),
            ([1, 3], 2, [:]),
        ]
        for (epochs, checkpointed, finding) in table {
            #expect(firstFinding(in: epochs, checkpointed: checkpointed) == finding, "\(epochs)")
        }
    }
}
