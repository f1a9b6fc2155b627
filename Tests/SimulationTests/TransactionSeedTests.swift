import Testing

@testable import Simulation

@Suite("Transaction seeds")
struct TransactionSeedTests {
    @Test(arguments: [1, 2] as [UInt64])
    func `a transaction run violates no invariant`(seed: UInt64) {
        let run = TransactionRun(seed: seed)
        run.play()
        run.cluster.expectNoViolation()
        #expect(run.book.commitCount > 20)
        #expect(run.book.abortCount > 5)
    }

    @Test func `the transaction checker reports partially read and aborted-but-read transactions`()
    {
        var causes: [String] = []
        let book = TransactionBook { rule, cause in
            #expect(rule == .transactionsAreWhole)
            causes.append(String(cause.prefix(1)))
        }
        for name in ["a", "b", "c", "d", "e"] { book.began(name, ["\(name)1", "\(name)2"]) }
        for name in ["a", "b"] { book.ended(name, isCommit: true) }
        book.ended("c", isCommit: false)
        for name in ["d", "e"] {
            book.commitAsked(name)
            book.abandoned(name)
        }
        for value in ["a1", "a2", "b1", "c2", "d1", "e1", "e2"] { book.read(value) }
        book.judge()
        #expect(causes == ["b", "c", "d"])
    }
}
