import Model
import TestSupport
import Testing

@testable import Simulation

@Suite("Share group seeds")
struct ShareSeedTests {
    @Test(arguments: 1...2 as ClosedRange<UInt64>)
    func `a share group run violates no invariant`(seed: UInt64) {
        let run = ShareRun(seed: seed)
        run.play()
        run.cluster.expectNoViolation()
        #expect(run.book.doneCount > 100)
    }

    @Test func `a share group run produces the same trace for the same seed`() {
        let first = ShareRun(seed: 5)
        first.play()
        let again = ShareRun(seed: 5, records: false)
        again.play()
        #expect(first.cluster.time.trace == again.cluster.time.trace)
    }

    /// The state may be persisted, wholly or partly, without the leader receiving a response.
    @Test(arguments: ShareRun.Victim.allCases)
    func `a share group run violates no invariant when a broker fails during a state write`(
        victim: ShareRun.Victim
    ) {
        let run = ShareRun(seed: 11, victim)
        run.play()
        run.cluster.expectNoViolation()
        #expect(run.ambushCount > 1)
    }
}

@Suite("Share group checker")
struct ShareBookTests {
    private let key = PartitionKey(TopicID(UUID(high: 1, low: 2)), 0)
    private let place = TopicPartition("t", 0)
    private let reign = ShareBook.Reign(node: 1, epoch: 3)

    private final class Broken {
        var rules: [Rule] = []
    }

    private func begin() -> (ShareBook, Broken) {
        let broken = Broken()
        let book = ShareBook(lock: .seconds(3), deliveriesMax: 5) { rule, _ in
            broken.rules.append(rule)
        }
        return (book, broken)
    }

    private func at(_ milliseconds: Int64) -> Instant { .zero + .milliseconds(milliseconds) }

    private func question(_ member: Identifier, _ milliseconds: Int64) -> ShareBook.Question {
        ShareBook.Question(member: member, connection: 1, heardAt: at(milliseconds))
    }

    private func lend(
        _ book: ShareBook, to member: Identifier, at milliseconds: Int64, deliveries: Int16,
        by reign: ShareBook.Reign?
    ) {
        book.lent(
            5...6, of: key, deliveries: deliveries, by: reign, for: question(member, milliseconds),
            now: at(milliseconds + 10))
    }

    @Test func `the share checker reports the redelivery of an accepted record`() {
        let (book, broken) = begin()
        lend(book, to: "a", at: 0, deliveries: 1, by: reign)
        book.said(.accept, of: 5...5, key, by: "a")
        book.said(.release, of: 6...6, key, by: "a")
        book.counted(.accept, of: 5...5, key, now: at(30))
        book.counted(.release, of: 6...6, key, now: at(30))
        lend(book, to: "b", at: 40, deliveries: 1, by: nil)
        #expect(broken.rules == [.doneIsDone])
    }

    @Test
    func `the share checker reports a record acquired twice under one lock and one leader`() {
        let (book, broken) = begin()
        lend(book, to: "a", at: 0, deliveries: 1, by: reign)
        lend(book, to: "b", at: 20, deliveries: 1, by: .init(node: 2, epoch: 4))
        lend(book, to: "c", at: 3_020, deliveries: 2, by: .init(node: 2, epoch: 4))
        #expect(broken.rules.isEmpty)
        lend(book, to: "d", at: 6_000, deliveries: 3, by: .init(node: 2, epoch: 4))
        #expect(broken.rules == [.loansHaveOneHolder, .loansHaveOneHolder])
    }

    @Test
    func `the share checker allows redelivery after a release, a disconnect or a closed session`() {
        let (book, broken) = begin()
        lend(book, to: "a", at: 0, deliveries: 1, by: reign)
        book.said(.release, of: 5...6, key, by: "a")
        lend(book, to: "b", at: 20, deliveries: 2, by: reign)
        book.connectionEnded(1)
        lend(book, to: "c", at: 40, deliveries: 3, by: reign)
        book.sessionEnded(of: "c")
        lend(book, to: "d", at: 60, deliveries: 4, by: reign)
        #expect(broken.rules.isEmpty)
    }

    @Test func `the share checker reports a delivery count that repeats or exceeds the limit`() {
        let (book, broken) = begin()
        lend(book, to: "a", at: 0, deliveries: 1, by: reign)
        book.connectionEnded(1)
        lend(book, to: "b", at: 20, deliveries: 1, by: reign)
        #expect(Set(broken.rules) == [.deliveriesAreCounted])
        broken.rules = []
        lend(book, to: "c", at: 40, deliveries: 6, by: nil)
        #expect(Set(broken.rules) == [.deliveriesAreCounted])
    }

    @Test func `the share checker reports a start offset that decreases or skips records`() {
        let (book, broken) = begin()
        lend(book, to: "a", at: 0, deliveries: 1, by: reign)
        book.said(.reject, of: 6...6, key, by: "a")
        book.told(6, of: place)
        book.judge([5, 6], of: place, key)
        #expect(broken.rules == [.nothingIsPassedOver])
        book.told(5, of: place)
        #expect(broken.rules == [.nothingIsPassedOver, .shareStartsRise])
    }
}
