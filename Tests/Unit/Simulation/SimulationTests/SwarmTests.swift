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

    @Test func `the first 5000 seeds choose every pair of faults that no exclusion lists`() {
        var chosen: [Fault: Set<Fault>] = [:]
        for seed in 1...5_000 as ClosedRange<UInt64> {
            let faults = SwarmSelection(seed: seed).faults
            for fault in faults { chosen[fault, default: []].formUnion(faults) }
        }
        let missing = Fault.allCases.flatMap { fault in
            Fault.allCases.filter {
                !fault.conflicts(with: $0) && chosen[fault]?.contains($0) != true
            }
            .map { "\(fault) \($0)" }
        }
        #expect(missing == [])
    }

    @Test func `the regression seeds of tiered storage keep their faults`() {
        for seed in [37, 88] as [UInt64] {
            let selection = SwarmSelection(seed: seed, .tiered)
            #expect(selection.has(.uncleanElection) != selection.has(.remoteIndexLoss))
        }
    }

    @Test func `the coverage counts only the pairs that occurred in the same run`() {
        var coverage = SwarmCoverage(features: [.compaction], faults: [.kill])
        coverage.add(SwarmCoverage(features: [.tiering, .backup], faults: [.pause]))
        #expect(coverage.summary.hasPrefix("3 of "))
    }

    /// In this seed, the leader of a quorum of three voters shuts down.
    @Test func `a swarm run repeats its trace for the same seed`() {
        var preset = SwarmSelection.Preset.all
        preset.optionalFeatures.removeAll { $0 == .unsyncedTopics }
        let runs = (0..<2).map { _ in SwarmScenario(seed: 100_315, preset, recordsTimeline: false) }
        for run in runs { run.execute() }
        runs[0].cluster.expectNoViolation()
        #expect(runs[0].cluster.time.trace == runs[1].cluster.time.trace)
    }
}
