import Coordination
import Model
import Testing

@testable import Transactions

@Suite("Transaction lifecycle")
struct TransactionLifeTests {
    private static let done = TransactionReply.error(.none)

    @Test
    func `markers are sent after the decision commits, and the last one completes the transaction`()
    {
        let play = TransactionPlay()
        #expect(play.begin() == .producer(ProducerID(100), epoch: 0))
        #expect(play.add([2, 0]) == Self.done)
        #expect(play.state == .ongoing)
        play.commits = false
        #expect(play.end(commit: true) == nil)
        #expect(play.orders.isEmpty)
        play.commits = true
        play.commitAll()
        #expect(play.orders.map(\.isCommit) == [true])
        #expect(
            play.orders[0].partitions == [TopicPartition("orders", 0), TopicPartition("orders", 2)])
        play.mark([2])
        #expect(play.state == .prepareCommit)
        play.mark()
        #expect(play.state == .completeCommit)
        #expect(play.shard.transactions["t"]?.partitions == [])
    }

    @Test(arguments: [true, false])
    func `a new coordinator completes a decided transaction with the same outcome`(_ isCommit: Bool)
    {
        let play = TransactionPlay()
        play.begin()
        play.add([0, 1])
        play.end(commit: isCommit)
        play.mark([0])
        let next = play.successor()
        #expect(next.orders.map(\.isCommit) == [isCommit])
        // Marker progress is not stored, so the new coordinator sends markers to all partitions.
        #expect(next.orders[0].partitions.count == 2)
        next.mark()
        #expect(next.state == (isCommit ? .completeCommit : .completeAbort))
        #expect(next.successor().orders.isEmpty)
        #expect(next.end(commit: isCommit) == .producer(ProducerID(100), epoch: 0))
    }

    @Test func `an EndTxn retry is accepted only with the same outcome`() {
        let play = TransactionPlay()
        play.begin()
        #expect(play.end(commit: true) == .error(.invalidTxnState))
        play.add([0])
        play.end(commit: true)
        #expect(play.end(commit: true) == .error(.concurrentTransactions))
        #expect(play.end(commit: false) == .error(.invalidTxnState))
        #expect(play.add([0]) == .error(.concurrentTransactions))
        #expect(play.begin() == .error(.concurrentTransactions))
        play.mark()
        #expect(play.end(commit: true) == .producer(ProducerID(100), epoch: 0))
        #expect(play.end(commit: false) == .error(.invalidTxnState))
        #expect(play.orders.isEmpty)
    }

    @Test func `a transaction that times out is aborted and its producer is fenced`() {
        let play = TransactionPlay()
        play.begin(timeout: .seconds(20))
        play.add([0])
        play.pass(.seconds(20))
        #expect(play.state == .ongoing)
        play.pass(.seconds(11))
        #expect(play.state == .prepareAbort)
        #expect(play.orders.map(\.epoch) == [1])
        #expect(play.end(commit: true) == .error(.producerFenced))
        play.mark()
        #expect(play.add([0]) == .error(.producerFenced))
        #expect(play.begin() == .producer(ProducerID(100), epoch: 2))
    }

    @Test
    func `a failed append leaves a transaction unchanged, and a failed completion is retried`() {
        let play = TransactionPlay()
        play.begin()
        play.add([0])
        play.appends = false
        #expect(play.end(commit: true) == .error(.notEnoughReplicas))
        #expect(play.state == .ongoing)
        play.appends = true
        play.end(commit: true)
        play.appends = false
        play.mark()
        #expect(play.state == .prepareCommit)
        play.appends = true
        play.pass(TransactionShard.retryAfter)
        #expect(play.state == .completeCommit)
    }

    @Test func `the per-state transaction counts stay correct through every transition`() {
        let play = TransactionPlay()
        play.begin()
        play.begin(id: "u")
        for isCommit in [true, false] {
            play.begin()
            play.add([0], 100, play.epoch ?? 0)
            #expect(play.shard.counts[.ongoing] == 1 && play.isCounted)
            play.end(commit: isCommit, 100, play.epoch ?? 0)
            #expect(play.isCounted)
            play.mark()
            #expect(play.isCounted && play.successor().isCounted)
        }
        play.pass(.hours(200))
        #expect(play.shard.transactions.isEmpty && play.isCounted)
    }

    @Test func `verification succeeds only for partitions that were added to the transaction`() {
        let play = TransactionPlay()
        play.begin()
        #expect(play.verify([0]) == .partitions([.transactionAbortable]))
        play.add([0])
        #expect(play.verify([0, 1]) == .partitions([.none, .transactionAbortable]))
        #expect(play.verify([0], 100, 1) == .error(.producerFenced))
        #expect(play.verify([0], 99) == .error(.invalidProducerIdMapping))
        play.end(commit: true)
        #expect(play.verify([0]) == .error(.concurrentTransactions))
    }
}

@Suite("Transactional producer")
struct TransactionalProducerTests {
    @Test func `InitProducerId aborts the ongoing transaction and fences the previous producer`() {
        let play = TransactionPlay()
        play.begin()
        play.add([0])
        #expect(play.begin() == .error(.concurrentTransactions))
        #expect(play.end(commit: true) == .error(.producerFenced))
        #expect(play.orders.map(\.isCommit) == [false])
        #expect(play.orders.map(\.epoch) == [1])
        play.mark()
        #expect(play.begin() == .producer(ProducerID(100), epoch: 2))
        #expect(play.add([0], 100, 0) == .error(.producerFenced))
        #expect(play.add([0], 100, 2) == .error(.none))
    }

    @Test
    func `only the current producer can bump its epoch, and it may retry the request (KIP-360)`() {
        let play = TransactionPlay()
        play.begin()
        let former = ProducerClaim(ProducerID(100), epoch: 0)
        #expect(play.begin(former) == .producer(ProducerID(100), epoch: 1))
        #expect(play.begin(former) == .producer(ProducerID(100), epoch: 1))
        #expect(play.begin() == .producer(ProducerID(100), epoch: 2))
        #expect(play.begin(former) == .error(.producerFenced))
        #expect(play.begin(ProducerClaim(ProducerID(7), epoch: 2)) == .error(.producerFenced))
    }

    @Test func `confirm rewrites the unchanged state, except while the transaction is completing`()
    {
        let play = TransactionPlay()
        #expect(play.shard.confirm("t", Ticket(0), .error(.none)) == nil)
        play.begin()
        play.add([0])
        let before = play.shard.transactions
        #expect(
            play.ask { shard, _, ticket, _ in
                shard.confirm("t", ticket, .partitions([.none])).map { [$0] } ?? []
            } == .partitions([.none]))
        #expect(play.shard.transactions == before)
        play.end(commit: true)
        #expect(play.shard.confirm("t", Ticket(0), .error(.none)) == nil)
    }

    @Test func `a producer gets a new producer ID when its epoch is exhausted`() {
        let play = TransactionPlay()
        play.begin()
        for _ in 0..<Int(Transaction.epochMax) { play.begin() }
        #expect(play.epoch == Transaction.epochMax)
        #expect(play.begin() == .producer(ProducerID(101), epoch: 0))
    }

    @Test func `a transaction at the last usable epoch is fenced and a new producer ID is issued`()
    {
        let play = TransactionPlay()
        play.begin()
        for _ in 0..<Int(Transaction.epochMax) { play.begin() }
        let last = ProducerClaim(ProducerID(100), epoch: Transaction.epochMax)
        play.add([0], 100, last.epoch)
        #expect(play.begin(last) == .error(.concurrentTransactions))
        #expect(play.mark()?.epoch == .max)
        #expect(play.begin(last) == .producer(ProducerID(101), epoch: 0))
        // A retry after a lost response gets the same producer ID.
        #expect(play.begin(last) == .producer(ProducerID(101), epoch: 0))
    }

    @Test(arguments: [false, true])
    func `requests with epoch Int16.max are always fenced`(_ isEnding: Bool) {
        let play = TransactionPlay()
        play.begin()
        for _ in 0..<Int(Transaction.epochMax) { play.begin() }
        play.add([0], 100, Transaction.epochMax)
        play.begin()
        if !isEnding { play.mark() }
        #expect(play.epoch == .max)
        let refusal = TransactionReply.error(.producerFenced)
        #expect(play.add([0], 100, .max) == refusal)
        #expect(play.verify([0], 100, .max) == refusal)
        for raises in [false, true] {
            #expect(play.end(commit: false, 100, .max, raises: raises) == refusal)
        }
    }

    @Test func `InitProducerId rejects an out-of-range timeout and an empty transactional ID`() {
        let play = TransactionPlay()
        #expect(play.begin(timeout: .minutes(16)) == .error(.invalidTransactionTimeout))
        #expect(play.begin(timeout: .zero) == .error(.invalidTransactionTimeout))
        #expect(play.begin(id: "") == .error(.invalidRequest))
        #expect(play.shard.transactions.isEmpty)
    }

    @Test func `a transactional ID expires when idle, but not if it was used recently`() {
        let play = TransactionPlay()
        play.begin()
        play.begin(id: "u", timeout: .minutes(15))
        play.pass(.hours(100))
        play.begin(id: "u")
        play.pass(.hours(69))
        #expect(play.shard.transactions.keys.sorted() == ["u"])
        #expect(play.successor().shard.transactions.keys.sorted() == ["u"])
        #expect(play.add([0]) == .error(.invalidProducerIdMapping))
    }

    @Test func `expires in batches of limited size if the ids are long`() {
        let play = TransactionPlay()
        let prefix = String(repeating: "t", count: 32_000)
        for number in 0..<30 { play.begin(id: "\(prefix)\(number)") }
        play.pass(.hours(168))
        #expect(play.shard.transactions.count == 13)
        play.pass(TransactionShard.retryAfter)
        #expect(play.shard.transactions.isEmpty)
    }

    @Test func `many expired transactional IDs are deleted in several batches`() {
        let play = TransactionPlay()
        let count = 2 * TransactionShard.forgottenMax + 1
        for number in 0..<count { play.begin(id: "t\(number)") }
        play.pass(.hours(168))
        #expect(play.shard.transactions.count == count - TransactionShard.forgottenMax)
        play.pass(TransactionShard.retryAfter)
        play.pass(TransactionShard.retryAfter)
        #expect(play.shard.transactions.isEmpty)
    }
}

@Suite("EndTxn with an epoch bump (KIP-890)")
struct RaisedEpochTests {
    @Test func `EndTxn returns a bumped epoch, and the markers carry that epoch`() {
        let play = TransactionPlay()
        play.begin()
        play.add([0], version: 2)
        #expect(play.end(commit: true, raises: true) == .producer(ProducerID(100), epoch: 1))
        #expect(play.end(commit: true, raises: true) == .error(.concurrentTransactions))
        #expect(play.mark()?.epoch == 1)
        // The producer retries because the response was lost.
        #expect(play.end(commit: true, raises: true) == .producer(ProducerID(100), epoch: 1))
        #expect(play.end(commit: false, raises: true) == .error(.invalidTxnState))
        #expect(play.add([0], 100, 0) == .error(.producerFenced))
        #expect(play.add([0], 100, 1, version: 2) == .error(.none))
        #expect(play.end(commit: true, raises: true) == .error(.producerFenced))
    }

    @Test func `EndTxn gets CONCURRENT_TRANSACTIONS until the previous transaction completes`() {
        let play = TransactionPlay()
        play.begin()
        play.add([0], version: 2)
        play.end(commit: true, raises: true)
        #expect(play.end(commit: false, 100, 1, raises: true) == .error(.concurrentTransactions))
        play.mark()
        #expect(
            play.end(commit: false, 100, 1, raises: true) == .producer(ProducerID(100), epoch: 2))
    }

    @Test(arguments: [0, Transaction.epochMax])
    func `EndTxn is fenced after the coordinator aborted the transaction on timeout`(_ epoch: Int16)
    {
        let play = TransactionPlay()
        play.begin(timeout: .seconds(1))
        for _ in 0..<Int(epoch) { play.begin(timeout: .seconds(1)) }
        play.add([0], 100, epoch, version: 2)
        play.pass(.seconds(20))
        for isMarked in [false, true] {
            if isMarked { #expect(play.mark()?.epoch == (epoch == 0 ? 2 : .max)) }
            #expect(play.end(commit: true, 100, epoch, raises: true) == .error(.producerFenced))
            #expect(play.end(commit: false, 100, epoch, raises: true) == .error(.producerFenced))
        }
    }

    @Test func `an empty transaction can be aborted but not committed`() {
        let play = TransactionPlay()
        play.begin()
        #expect(play.end(commit: true, raises: true) == .error(.invalidTxnState))
        #expect(play.end(commit: false, raises: true) == .producer(ProducerID(100), epoch: 1))
        #expect(play.orders.isEmpty)
        #expect(play.state == .completeAbort)
        #expect(
            play.end(commit: false, 100, 1, raises: true) == .producer(ProducerID(100), epoch: 2))
    }

    @Test func `EndTxn returns a new producer ID when the epoch is exhausted`() {
        var settings = TransactionSettings()
        settings.recordVersion = 1
        let play = TransactionPlay(settings)
        play.begin()
        for _ in 0..<Int(Transaction.epochMax) { play.begin() }
        let last = Transaction.epochMax
        play.add([0], 100, last, version: 2)
        #expect(
            play.end(commit: true, 100, last, raises: true) == .producer(ProducerID(101), epoch: 0))
        let next = play.successor()
        // The producer uses its new ID before the markers are written (KAFKA-18660).
        let busy = TransactionReply.error(.concurrentTransactions)
        #expect(next.add([0], 101, 0, version: 2) == busy)
        #expect(next.verify([0], 101, 0) == busy)
        #expect(next.end(commit: false, 101, 0, raises: true) == busy)
        #expect(next.begin(ProducerClaim(ProducerID(101), epoch: 0)) == busy)
        #expect(next.mark()?.epoch == .max)
        for side in [next, next.successor()] {
            #expect(side.shard.transactions["t"]?.producerID == ProducerID(101))
            #expect(
                side.end(commit: true, 100, last, raises: true)
                    == .producer(ProducerID(101), epoch: 0))
            #expect(side.add([0], 101, 0, version: 2) == .error(.none))
        }
    }
}
