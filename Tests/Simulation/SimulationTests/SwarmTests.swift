import SimulatedIO
import Testing

@testable import Simulation

@Suite("Swarm seeds")
struct SwarmTests {
    @Test func `the first 2000 seeds choose every possible pair of a feature and a fault`() {
        var coverage = SwarmCoverage()
        for seed in 1...2_000 as ClosedRange<UInt64> {
            let selection = SwarmSelection(seed: seed)
            coverage.add(SwarmCoverage(features: selection.features, faults: Set(selection.faults)))
        }
        #expect(coverage.lines.filter { !$0.hasSuffix("not with none") } == [])
    }

    @Test func `no seed combines faults and features that conflict`() {
        let invalid = (1...500 as ClosedRange<UInt64>).filter { seed in
            let selection = SwarmSelection(seed: seed)
            return selection.faults.contains { fault in
                selection.features.contains { fault.conflicts(with: $0) }
                    || selection.faults.contains { $0 != fault && fault.conflicts(with: $0) }
            }
        }
        #expect(invalid == [])
    }

    @Test func `the coverage counts only the pairs that occurred in the same run`() {
        var coverage = SwarmCoverage(features: [.compaction], faults: [.kill])
        coverage.add(SwarmCoverage(features: [.tiering, .backup], faults: [.pause]))
        #expect(coverage.summary.hasPrefix("3 of "))
    }

    /// In this seed, the leader of a quorum of three voters shuts down.
    @Test func `a swarm run repeats its trace for the same seed`() {
        let runs = (0..<2).map { _ in SwarmScenario(seed: 100_315, recordsTimeline: false) }
        for run in runs { run.execute() }
        runs[0].cluster.expectNoViolation()
        #expect(runs[0].cluster.time.trace == runs[1].cluster.time.trace)
    }
}
