import Model
import Testing

@testable import Transactions

@Suite("Transaction lifecycle")
struct TransactionLifecycleTests {
    private static let done = TransactionReply.error(.none)

    @Test
    func `transaction markers are sent once PrepareCommit is durable and complete the transaction`()
    {
        let fixture = TransactionCoordinatorFixture()
        #expect(fixture.initProducerID() == .producer(ProducerID(100), epoch: 0))
        #expect(fixture.add([2, 0]) == Self.done)
        #expect(fixture.state == .ongoing)
        fixture.commits = false
        #expect(fixture.end(commit: true) == nil)
        #expect(fixture.markerRequests.isEmpty)
        fixture.commits = true
        fixture.commitAll()
        #expect(fixture.markerRequests.map(\.isCommit) == [true])
        #expect(
            fixture.markerRequests[0].partitions == [
                TopicPartition("orders", 0), TopicPartition("orders", 2),
            ])
        fixture.completeMarkers([2])
        #expect(fixture.state == .prepareCommit)
        fixture.completeMarkers()
        #expect(fixture.state == .completeCommit)
        #expect(fixture.shard.transactions["t"]?.partitions == [])
    }

    @Test(arguments: [true, false])
    func `a new transaction coordinator completes a prepared commit or abort with the same outcome`(
        _ isCommit: Bool
    ) {
        let fixture = TransactionCoordinatorFixture()
        fixture.initProducerID()
        fixture.add([0, 1])
        fixture.end(commit: isCommit)
        fixture.completeMarkers([0])
        let next = fixture.failOver()
        #expect(next.markerRequests.map(\.isCommit) == [isCommit])
        // Marker progress is not stored, so the new coordinator sends markers to all partitions.
        #expect(next.markerRequests[0].partitions.count == 2)
        next.completeMarkers()
        #expect(next.state == (isCommit ? .completeCommit : .completeAbort))
        #expect(next.failOver().markerRequests.isEmpty)
        #expect(next.end(commit: isCommit) == .producer(ProducerID(100), epoch: 0))
    }

    @Test
    func `an EndTxn retry is accepted only if it repeats the original commit or abort decision`() {
        let fixture = TransactionCoordinatorFixture()
        fixture.initProducerID()
        #expect(fixture.end(commit: true) == .error(.invalidTxnState))
        fixture.add([0])
        fixture.end(commit: true)
        #expect(fixture.end(commit: true) == .error(.concurrentTransactions))
        #expect(fixture.end(commit: false) == .error(.invalidTxnState))
        #expect(fixture.add([0]) == .error(.concurrentTransactions))
        #expect(fixture.initProducerID() == .error(.concurrentTransactions))
        fixture.completeMarkers()
        #expect(fixture.end(commit: true) == .producer(ProducerID(100), epoch: 0))
        #expect(fixture.end(commit: false) == .error(.invalidTxnState))
        #expect(fixture.markerRequests.isEmpty)
    }

    @Test func `a transaction that times out is aborted and its producer is fenced`() {
        let fixture = TransactionCoordinatorFixture()
        fixture.initProducerID(timeout: .seconds(20))
        fixture.add([0])
        fixture.advanceTime(.seconds(20))
        #expect(fixture.state == .ongoing)
        fixture.advanceTime(.seconds(11))
        #expect(fixture.state == .prepareAbort)
        #expect(fixture.markerRequests.map(\.epoch) == [1])
        #expect(fixture.end(commit: true) == .error(.producerFenced))
        fixture.completeMarkers()
        #expect(fixture.add([0]) == .error(.producerFenced))
        #expect(fixture.initProducerID() == .producer(ProducerID(100), epoch: 2))
    }

    @Test
    func
        `a failed log append leaves a transaction unchanged, and a failed final append is retried`()
    {
        let fixture = TransactionCoordinatorFixture()
        fixture.initProducerID()
        fixture.add([0])
        fixture.appends = false
        #expect(fixture.end(commit: true) == .error(.notEnoughReplicas))
        #expect(fixture.state == .ongoing)
        fixture.appends = true
        fixture.end(commit: true)
        fixture.appends = false
        fixture.completeMarkers()
        #expect(fixture.state == .prepareCommit)
        fixture.appends = true
        fixture.advanceTime(TransactionCoordinatorShard.retryBackoff)
        #expect(fixture.state == .completeCommit)
    }

    @Test func `the per-state transaction counts stay correct through every transition`() {
        let fixture = TransactionCoordinatorFixture()
        fixture.initProducerID()
        fixture.initProducerID(id: "u")
        for isCommit in [true, false] {
            fixture.initProducerID()
            fixture.add([0], 100, fixture.epoch ?? 0)
            #expect(fixture.shard.counts[.ongoing] == 1 && fixture.hasConsistentCounts)
            fixture.end(commit: isCommit, 100, fixture.epoch ?? 0)
            #expect(fixture.hasConsistentCounts)
            fixture.completeMarkers()
            #expect(fixture.hasConsistentCounts && fixture.failOver().hasConsistentCounts)
        }
        fixture.advanceTime(.hours(200))
        #expect(fixture.shard.transactions.isEmpty && fixture.hasConsistentCounts)
    }

    @Test func `verification succeeds only for partitions that were added to the transaction`() {
        let fixture = TransactionCoordinatorFixture()
        fixture.initProducerID()
        #expect(fixture.verify([0]) == .partitions([.transactionAbortable]))
        fixture.add([0])
        #expect(fixture.verify([0, 1]) == .partitions([.none, .transactionAbortable]))
        #expect(fixture.verify([0], 100, 1) == .error(.producerFenced))
        #expect(fixture.verify([0], 99) == .error(.invalidProducerIdMapping))
        fixture.end(commit: true)
        #expect(fixture.verify([0]) == .error(.concurrentTransactions))
    }
}

@Suite("Transactional producer")
struct TransactionalProducerTests {
    @Test func `InitProducerId aborts the ongoing transaction and fences the previous producer`() {
        let fixture = TransactionCoordinatorFixture()
        fixture.initProducerID()
        fixture.add([0])
        #expect(fixture.initProducerID() == .error(.concurrentTransactions))
        #expect(fixture.end(commit: true) == .error(.producerFenced))
        #expect(fixture.markerRequests.map(\.isCommit) == [false])
        #expect(fixture.markerRequests.map(\.epoch) == [1])
        fixture.completeMarkers()
        #expect(fixture.initProducerID() == .producer(ProducerID(100), epoch: 2))
        #expect(fixture.add([0], 100, 0) == .error(.producerFenced))
        #expect(fixture.add([0], 100, 2) == .error(.none))
    }

    @Test
    func `only the current producer can bump its epoch, and it may retry the request (KIP-360)`() {
        let fixture = TransactionCoordinatorFixture()
        fixture.initProducerID()
        let former = TransactionalProducerIdentity(ProducerID(100), epoch: 0)
        #expect(fixture.initProducerID(former) == .producer(ProducerID(100), epoch: 1))
        #expect(fixture.initProducerID(former) == .producer(ProducerID(100), epoch: 1))
        #expect(fixture.initProducerID() == .producer(ProducerID(100), epoch: 2))
        #expect(fixture.initProducerID(former) == .error(.producerFenced))
        #expect(
            fixture.initProducerID(TransactionalProducerIdentity(ProducerID(7), epoch: 2))
                == .error(.producerFenced))
    }

    @Test
    func
        `the coordinator confirms it owns a transactional ID by a log write, except during EndTxn`()
    {
        let fixture = TransactionCoordinatorFixture()
        #expect(fixture.shard.confirmOwnership("t", RequestTicket(0), .error(.none)) == nil)
        fixture.initProducerID()
        fixture.add([0])
        let before = fixture.shard.transactions
        #expect(
            fixture.submit { shard, _, ticket, _ in
                shard.confirmOwnership("t", ticket, .partitions([.none])).map { [$0] } ?? []
            } == .partitions([.none]))
        #expect(fixture.shard.transactions == before)
        fixture.end(commit: true)
        #expect(fixture.shard.confirmOwnership("t", RequestTicket(0), .error(.none)) == nil)
    }

    @Test func `a producer gets a new producer ID when its epoch is exhausted`() {
        let fixture = TransactionCoordinatorFixture()
        fixture.initProducerID()
        for _ in 0..<Int(TransactionMetadata.epochMax) { fixture.initProducerID() }
        #expect(fixture.epoch == TransactionMetadata.epochMax)
        #expect(fixture.initProducerID() == .producer(ProducerID(101), epoch: 0))
    }

    @Test
    func
        `InitProducerId at the maximum epoch aborts the open transaction and issues a new producer ID`()
    {
        let fixture = TransactionCoordinatorFixture()
        fixture.initProducerID()
        for _ in 0..<Int(TransactionMetadata.epochMax) { fixture.initProducerID() }
        let last = TransactionalProducerIdentity(
            ProducerID(100), epoch: TransactionMetadata.epochMax)
        fixture.add([0], 100, last.epoch)
        #expect(fixture.initProducerID(last) == .error(.concurrentTransactions))
        #expect(fixture.completeMarkers()?.epoch == .max)
        #expect(fixture.initProducerID(last) == .producer(ProducerID(101), epoch: 0))
        // A retry after a lost response gets the same producer ID.
        #expect(fixture.initProducerID(last) == .producer(ProducerID(101), epoch: 0))
    }

    @Test(arguments: [false, true])
    func `transactional requests with producer epoch Int16.max are always fenced`(_ isEnding: Bool)
    {
        let fixture = TransactionCoordinatorFixture()
        fixture.initProducerID()
        for _ in 0..<Int(TransactionMetadata.epochMax) { fixture.initProducerID() }
        fixture.add([0], 100, TransactionMetadata.epochMax)
        fixture.initProducerID()
        if !isEnding { fixture.completeMarkers() }
        #expect(fixture.epoch == .max)
        let fenced = TransactionReply.error(.producerFenced)
        #expect(fixture.add([0], 100, .max) == fenced)
        #expect(fixture.verify([0], 100, .max) == fenced)
        for bumpsEpoch in [false, true] {
            #expect(fixture.end(commit: false, 100, .max, bumpsEpoch: bumpsEpoch) == fenced)
        }
    }

    @Test func `InitProducerId rejects an out-of-range timeout and an empty transactional ID`() {
        let fixture = TransactionCoordinatorFixture()
        #expect(fixture.initProducerID(timeout: .minutes(16)) == .error(.invalidTransactionTimeout))
        #expect(fixture.initProducerID(timeout: .zero) == .error(.invalidTransactionTimeout))
        #expect(fixture.initProducerID(id: "") == .error(.invalidRequest))
        #expect(fixture.shard.transactions.isEmpty)
    }

    @Test func `a transactional ID expires when idle, but not if it was used recently`() {
        let fixture = TransactionCoordinatorFixture()
        fixture.initProducerID()
        fixture.initProducerID(id: "u", timeout: .minutes(15))
        fixture.advanceTime(.hours(100))
        fixture.initProducerID(id: "u")
        fixture.advanceTime(.hours(69))
        #expect(fixture.shard.transactions.keys.sorted() == ["u"])
        #expect(fixture.failOver().shard.transactions.keys.sorted() == ["u"])
        #expect(fixture.add([0]) == .error(.invalidProducerIdMapping))
    }

    @Test func `long transactional IDs are expired in batches of limited byte size`() {
        let fixture = TransactionCoordinatorFixture()
        let prefix = String(repeating: "t", count: 32_000)
        for number in 0..<30 { fixture.initProducerID(id: "\(prefix)\(number)") }
        fixture.advanceTime(.hours(168))
        #expect(fixture.shard.transactions.count == 13)
        fixture.advanceTime(TransactionCoordinatorShard.retryBackoff)
        #expect(fixture.shard.transactions.isEmpty)
    }

    @Test func `many expired transactional IDs are deleted in several batches`() {
        let fixture = TransactionCoordinatorFixture()
        let count = 2 * TransactionCoordinatorShard.expiredIDsPerWriteMax + 1
        for number in 0..<count { fixture.initProducerID(id: "t\(number)") }
        fixture.advanceTime(.hours(168))
        #expect(
            fixture.shard.transactions.count == count
                - TransactionCoordinatorShard.expiredIDsPerWriteMax)
        fixture.advanceTime(TransactionCoordinatorShard.retryBackoff)
        fixture.advanceTime(TransactionCoordinatorShard.retryBackoff)
        #expect(fixture.shard.transactions.isEmpty)
    }
}

@Suite("EndTxn with an epoch bump (KIP-890)")
struct EpochBumpTests {
    @Test func `EndTxn returns a bumped epoch, and the markers carry that epoch`() {
        let fixture = TransactionCoordinatorFixture()
        fixture.initProducerID()
        fixture.add([0], version: 2)
        #expect(fixture.end(commit: true, bumpsEpoch: true) == .producer(ProducerID(100), epoch: 1))
        #expect(fixture.end(commit: true, bumpsEpoch: true) == .error(.concurrentTransactions))
        #expect(fixture.completeMarkers()?.epoch == 1)
        // The producer retries because the response was lost.
        #expect(fixture.end(commit: true, bumpsEpoch: true) == .producer(ProducerID(100), epoch: 1))
        #expect(fixture.end(commit: false, bumpsEpoch: true) == .error(.invalidTxnState))
        #expect(fixture.add([0], 100, 0) == .error(.producerFenced))
        #expect(fixture.add([0], 100, 1, version: 2) == .error(.none))
        #expect(fixture.end(commit: true, bumpsEpoch: true) == .error(.producerFenced))
    }

    @Test func `EndTxn gets CONCURRENT_TRANSACTIONS until the previous transaction completes`() {
        let fixture = TransactionCoordinatorFixture()
        fixture.initProducerID()
        fixture.add([0], version: 2)
        fixture.end(commit: true, bumpsEpoch: true)
        #expect(
            fixture.end(commit: false, 100, 1, bumpsEpoch: true) == .error(.concurrentTransactions))
        fixture.completeMarkers()
        #expect(
            fixture.end(commit: false, 100, 1, bumpsEpoch: true)
                == .producer(ProducerID(100), epoch: 2))
    }

    @Test(arguments: [true, false])
    func `a producer continues after a timeout with transaction version 2, but cannot commit`(
        _ reinitializes: Bool
    ) {
        var settings = TransactionSettings()
        (settings.recordVersion, settings.hasEpochBumps) = (1, true)
        let fixture = TransactionCoordinatorFixture(settings)
        fixture.initProducerID(timeout: .seconds(1))
        fixture.add([0], version: reinitializes ? 0 : 2)
        fixture.advanceTime(.seconds(20))
        #expect(fixture.completeMarkers()?.epoch == 1)
        #expect(fixture.add([0], 100, 0) == .error(.producerFenced))
        #expect(fixture.end(commit: true, bumpsEpoch: true) == .error(.invalidTxnState))
        let reply =
            reinitializes
            ? fixture.initProducerID(TransactionalProducerIdentity(ProducerID(100), epoch: 0))
            : fixture.end(commit: false, bumpsEpoch: true)
        #expect(reply == .producer(ProducerID(100), epoch: 1))
        #expect(fixture.add([0], 100, 1) == .error(.none))
    }

    @Test(arguments: [0, TransactionMetadata.epochMax])
    func `EndTxn is fenced after a timeout if the cluster does not have transaction version 2`(
        _ epoch: Int16
    ) {
        let fixture = TransactionCoordinatorFixture()
        fixture.initProducerID(timeout: .seconds(1))
        for _ in 0..<Int(epoch) { fixture.initProducerID(timeout: .seconds(1)) }
        fixture.add([0], 100, epoch, version: 2)
        fixture.advanceTime(.seconds(20))
        for isMarked in [false, true] {
            if isMarked { #expect(fixture.completeMarkers()?.epoch == (epoch == 0 ? 2 : .max)) }
            #expect(
                fixture.end(commit: true, 100, epoch, bumpsEpoch: true) == .error(.producerFenced))
            #expect(
                fixture.end(commit: false, 100, epoch, bumpsEpoch: true) == .error(.producerFenced))
        }
    }

    @Test(arguments: [true, false], [0, TransactionMetadata.epochMax])
    func `a fenced producer's EndTxn is not a retry if its successor does not bump the epoch`(
        _ isCommit: Bool, _ fencedEpoch: Int16
    ) {
        var settings = TransactionSettings()
        settings.recordVersion = 1
        let fixture = TransactionCoordinatorFixture(settings)
        for _ in 0...Int(fencedEpoch) { fixture.initProducerID() }
        let (id, epoch): (Int64, Int16) = fencedEpoch == 0 ? (100, 1) : (101, 0)
        #expect(fixture.initProducerID() == .producer(ProducerID(id), epoch: epoch))
        fixture.add([0], id, epoch)
        fixture.end(commit: isCommit, id, epoch)
        let fenced = TransactionReply.error(.producerFenced)
        #expect(fixture.end(commit: isCommit, 100, fencedEpoch, bumpsEpoch: true) == fenced)
        fixture.completeMarkers()
        for side in [fixture, fixture.failOver()] {
            #expect(side.end(commit: isCommit, 100, fencedEpoch, bumpsEpoch: true) == fenced)
        }
    }

    @Test func `an empty transaction can be aborted but not committed`() {
        let fixture = TransactionCoordinatorFixture()
        fixture.initProducerID()
        #expect(fixture.end(commit: true, bumpsEpoch: true) == .error(.invalidTxnState))
        #expect(
            fixture.end(commit: false, bumpsEpoch: true) == .producer(ProducerID(100), epoch: 1))
        #expect(fixture.markerRequests.isEmpty)
        #expect(fixture.state == .completeAbort)
        #expect(
            fixture.end(commit: false, 100, 1, bumpsEpoch: true)
                == .producer(ProducerID(100), epoch: 2))
    }

    @Test func `EndTxn returns a new producer ID when the epoch is exhausted`() {
        var settings = TransactionSettings()
        settings.recordVersion = 1
        let fixture = TransactionCoordinatorFixture(settings)
        fixture.initProducerID()
        for _ in 0..<Int(TransactionMetadata.epochMax) { fixture.initProducerID() }
        let last = TransactionMetadata.epochMax
        fixture.add([0], 100, last, version: 2)
        #expect(
            fixture.end(commit: true, 100, last, bumpsEpoch: true)
                == .producer(ProducerID(101), epoch: 0))
        let next = fixture.failOver()
        // The producer uses its new ID before the markers are written (KAFKA-18660).
        let busy = TransactionReply.error(.concurrentTransactions)
        #expect(next.add([0], 101, 0, version: 2) == busy)
        #expect(next.verify([0], 101, 0) == busy)
        #expect(next.end(commit: false, 101, 0, bumpsEpoch: true) == busy)
        #expect(
            next.initProducerID(TransactionalProducerIdentity(ProducerID(101), epoch: 0)) == busy)
        #expect(next.completeMarkers()?.epoch == .max)
        for side in [next, next.failOver()] {
            #expect(side.shard.transactions["t"]?.producerID == ProducerID(101))
            #expect(
                side.end(commit: true, 100, last, bumpsEpoch: true)
                    == .producer(ProducerID(101), epoch: 0))
            #expect(side.add([0], 101, 0, version: 2) == .error(.none))
        }
    }
}
