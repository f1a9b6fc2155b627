import InvariantChecking
import Testing

@testable import Simulation

@Suite("Transaction seeds")
struct TransactionSeedTests {
    @Test(arguments: [1, 2] as [UInt64])
    func `a transaction simulation violates no invariant`(seed: UInt64) throws {
        let run = SwarmScenario(seed: seed, .transactions, recordsTimeline: true)
        run.execute()
        run.cluster.expectNoViolation()
        let workload = try #require(run.parts.compactMap { $0 as? TransactionWorkload }.first)
        #expect(workload.history.commitCount > 20)
        #expect(workload.history.abortCount > 5)
    }

    @Test
    func
        `the transaction checker reports a partially read transaction and a read of an aborted one`()
    {
        var causes: [String] = []
        let history = TransactionHistory { rule, cause in
            #expect(rule == .transactionsAreAtomic)
            causes.append(String(cause.prefix(1)))
        }
        for name in ["a", "b", "c", "d", "e"] { history.began(name, ["\(name)1", "\(name)2"]) }
        for name in ["a", "b"] { history.ended(name, isCommit: true) }
        history.ended("c", isCommit: false)
        for name in ["d", "e"] {
            history.commitRequested(name)
            history.abandoned(name)
        }
        for value in ["a1", "a2", "b1", "c2", "d1", "e1", "e2"] { history.read(value) }
        history.verify()
        #expect(causes == ["b", "c", "d"])
    }

    @Test func `a power loss excuses only the missing records of unfinished transactions`() {
        var causes: [String] = []
        let history = TransactionHistory { _, cause in causes.append(String(cause.prefix(1))) }
        for name in ["a", "b"] {
            history.began(name, ["\(name)1", "\(name)2"], by: "first")
            history.ended(name, isCommit: true)
        }
        history.began("c", ["c1"], by: "second")
        history.unsyncedRecordsMayBeLost()
        history.ended("c", isCommit: false)
        history.began("d", ["d1", "d2"], by: "second")
        history.ended("d", isCommit: true)
        for value in ["a1", "b1", "c1", "d1"] { history.read(value) }
        history.verify()
        #expect(causes == ["a", "c", "d"])
        #expect(history.unread == ["a2", "d2"])
    }
}
