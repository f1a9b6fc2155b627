import Testing

@testable import Simulation

@Suite("The numbers of data loops in simulated nodes")
struct ThreadCountsTests {
    /// Returns the loop counts of the first two processes of each of three nodes.
    private func loopCounts(seed: UInt64, varies: Bool = true) -> [Int] {
        var plan = ClusterSpec.combined(3)
        plan.variesThreadCounts = varies
        return plan.members.flatMap { member in
            var counts = ThreadCounts(of: member, in: plan, seed: seed)
            return [counts.nextLoopCount(), counts.nextLoopCount()]
        }
    }

    @Test func `seeds choose every count from 1 to 32, and prefer small counts`() {
        let counts = (1...2_000).flatMap { loopCounts(seed: $0) }
        #expect(Set(counts) == Set(1...32))
        #expect(counts.reduce(0, +) < 4 * counts.count)
    }

    @Test func `about half of the seeds give all processes the same number of loops`() {
        let uniformCount = (1...200).count { Set(loopCounts(seed: $0)).count == 1 }
        #expect(80...120 ~= uniformCount)
    }

    @Test func `a scripted cluster has two loops on each node`() {
        #expect(Set((1...20).flatMap { loopCounts(seed: $0, varies: false) }) == [2])
    }
}
