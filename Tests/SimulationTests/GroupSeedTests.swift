import Model
import TestSupport
import Testing

@testable import Simulation

@Suite("Consumer group seeds")
struct GroupSeedTests {
    @Test(arguments: GroupRun.Kind.allCases)
    func `a group run violates no invariant with any rebalance protocol`(kind: GroupRun.Kind) {
        let run = GroupRun(seed: 1, kind)
        run.play()
        run.cluster.expectNoViolation()
        #expect(run.book.commitCount > 20 || kind == .streams)
        #expect(run.book.assignmentCount > 6)
    }

    @Test(arguments: 2..<6) func `a streams group run violates no invariant`(seed: UInt64) {
        let run = GroupRun(seed: seed, .streams)
        run.play()
        run.cluster.expectNoViolation()
        #expect(run.book.assignmentCount > 12)
    }

    @Test func `a group run produces the same trace for the same seed`() {
        let first = GroupRun(seed: 3)
        first.play()
        let again = GroupRun(seed: 3, records: false)
        again.play()
        #expect(first.cluster.time.trace == again.cluster.time.trace)
    }

    @Test
    func `the group checker detects duplicate owners, lost offset commits and skipped records`() {
        let cluster = SimulatedCluster(seed: 1)
        var broken: [Rule] = []
        let book = GroupBook(cluster.timeline) { rule, _ in broken.append(rule) }
        let place = TopicPartition("t", 0)
        book.assigned([place], to: 1)
        book.read(place, from: 0, to: 10, by: 1)
        book.committed([place: 8])
        #expect(broken.isEmpty)
        book.assigned([place], to: 2)
        #expect(broken == [.groupOwnersAreAlone])
        book.read(place, from: 7, to: 9, by: 2)
        #expect(broken == [.groupOwnersAreAlone, .groupCommitsAreKept])
        book.released([place], by: 2)
        book.assigned([place], to: 3)
        book.read(place, from: 11, to: 12, by: 3)
        #expect(broken.count == 3)
        book.read(place, from: 12, to: 13, by: 2)
        #expect(broken.count == 4)
    }
}
