internal import Bytes
internal import ClientRuntime
package import Model
internal import Ports
internal import Records
internal import SimulatedIO

/// The simulated application whose topics the backups and mirrors copy. Transactional producers (tellers) move money
/// between accounts, and an exactly-once consumer (the auditor) copies the committed entries to another topic.
package final class BankApplication: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    /// Each partition is an account. A record's key is the transfer's name, and its value is the amount.
    package static let ledger: Identifier = "ledger"
    /// More accounts, in a topic that is created while the backup runs.
    static let lateLedger: Identifier = "ledger-late"
    /// A compacted topic with the name of each teller's last transfer.
    package static let lastTransfers: Identifier = "last-transfers"
    /// One record `partition:offset` for each committed record of `ledger`.
    package static let audit: Identifier = "audit"
    static let topics = [ledger, lateLedger, lastTransfers, audit]
    package static let auditGroup: Identifier = "auditor"
    package static let partitionCount: Int32 = 3
    private static let tellerCount = 3

    /// The transfers whose commit was acknowledged.
    package var acknowledged: Set<String> = []
    package var accounts = (0..<partitionCount).map { TopicPartition(ledger, $0) }
    /// The bank transfers whose transactions the producer has decided to abort.
    package private(set) var aborted: Set<String> = []
    /// The number of the latest transfer, which is part of the transfer's name.
    package var transferCount = 0
    /// The number of the first transactional producer. The producers are numbered consecutively, and are named
    /// `teller-<number>`.
    package var firstTeller = 0
    /// If true, some transactions stay open for a long time.
    ///
    /// Backups and mirrors search for end offsets that do not split any transaction. This option tests the case in
    /// which a transaction stays open during the whole search.
    package var hasLongTransfers = false
    /// If true, the exactly-once consumer (the auditor) pauses after each of its transactions. It also splits the
    /// records of each poll into two transactions, so that some committed consumer offsets point into the middle of a
    /// record batch.
    package var auditsSlowly = false
    var isStopped = false
    private let cluster: SimulatedCluster
    private var hosts: [SimulatedClientHost] = []

    /// The longest time, in milliseconds, that a transactional producer (teller) waits between two bank transfers.
    private let pauseMax: Int

    package init(in cluster: SimulatedCluster, pauseMax: Int) {
        self.cluster = cluster
        self.pauseMax = pauseMax
    }

    package func start() {
        for teller in firstTeller..<firstTeller + Self.tellerCount {
            let host = addHost()
            host.runtime.loop.post { [self] in startTeller("teller-\(teller)", on: host) }
        }
        let host = addHost()
        host.runtime.loop.post { [self] in startAuditor(on: host) }
    }

    /// Ends the processes of the tellers and of the auditor.
    package func kill() {
        for host in hosts { host.losePower() }
        hosts = []
    }

    private func addHost() -> SimulatedClientHost {
        let host = cluster.makeClient()
        hosts.append(host)
        return host
    }

    private func makeProducer(_ id: Identifier, on host: SimulatedClientHost) -> LoopProducer {
        var settings = ProducerConfiguration()
        (settings.transactionalID, settings.linger) = (id, .zero)
        settings.transactionVersionMax = Int16(cluster.randomInt(1...2))
        return LoopProducer(host.configuration, producer: settings, runtime: host.runtime)
    }

    private func after(
        _ milliseconds: ClosedRange<Int>, on loop: any EventLoop, _ work: @escaping () -> Void
    ) {
        loop.scheduleTimer(at: loop.now + .milliseconds(cluster.randomInt(milliseconds)), work)
    }

    // MARK: Tellers

    private func startTeller(_ id: Identifier, on host: SimulatedClientHost) {
        let producer = makeProducer(id, on: host)
        func next(after error: ClientError?) {
            guard error == nil else {
                producer.close()
                return after(100...300, on: producer.loop) { [self] in startTeller(id, on: host) }
            }
            guard !isStopped else { return }
            // Half of the transfers start immediately after the previous transfer.
            after(cluster.randomInt(0...1) == 0 ? 0...0 : 0...pauseMax, on: producer.loop) {
                [self] in
                transfer(as: id, with: producer, then: next)
            }
        }
        producer.perform(.initialize, then: next)
    }

    private func transfer(
        as teller: Identifier, with producer: LoopProducer, then: @escaping LoopProducer.Completion
    ) {
        transferCount += 1
        let (name, amount) = ("\(teller)/\(transferCount)", cluster.randomInt(1...100))
        func entry(_ amount: Int) -> ProducerRecord {
            let account = accounts[cluster.randomInt(0...accounts.count - 1)]
            return ProducerRecord(
                topic: account.topic, partition: account.partition, key: SharedBytes(utf8: name),
                value: SharedBytes(utf8: String(amount)))
        }
        let last = ProducerRecord(
            topic: Self.lastTransfers, partition: 0, key: SharedBytes(utf8: teller.text),
            value: SharedBytes(utf8: name))
        do { try producer.beginTransaction() } catch { return then(error) }
        producer.send([entry(-amount)]) { [self] error in
            guard error == nil else { return then(error) }
            let isLong = hasLongTransfers && cluster.randomInt(1...3) == 1
            after(isLong ? 200...500 : 0...40, on: producer.loop) { [self] in
                producer.send([entry(amount), last]) { [self] error in
                    guard error == nil else { return then(error) }
                    guard cluster.randomInt(0...5) > 0 else {
                        aborted.insert(name)
                        return producer.perform(.abort, then: then)
                    }
                    producer.perform(.commit) { [self] error in
                        if error == nil { acknowledged.insert(name) }
                        then(error)
                    }
                }
            }
        }
    }

    // MARK: Auditor

    private func startAuditor(on host: SimulatedClientHost) {
        let producer = makeProducer(Self.auditGroup, on: host)
        let admin = LoopAdmin(host.configuration, runtime: host.runtime)
        var settings = ConsumerConfiguration()
        (settings.isolationLevel, settings.offsetReset) = (.readCommitted, .earliest)
        let consumer = host.makeConsumer(settings)
        func restart() {
            producer.close()
            admin.close()
            consumer.close()
            after(100...300, on: producer.loop) { [self] in startAuditor(on: host) }
        }
        let inputs = (0..<Self.partitionCount).map { TopicPartition(Self.ledger, $0) }
        producer.perform(.initialize) { [self] error in
            guard error == nil else { return restart() }
            admin.committedOffsets(of: Self.auditGroup, partitions: inputs, requireStable: true) {
                [self] in
                guard let committed = $0.value else { return restart() }
                consumer.assign(inputs.map { ($0, .offset(committed[$0]?.offset ?? .zero)) })
                audit(from: consumer, to: producer, onFailure: restart)
            }
        }
    }

    private func audit(
        from consumer: LoopConsumer, to producer: LoopProducer, onFailure: @escaping () -> Void
    ) {
        guard !isStopped else { return consumer.close() }
        consumer.poll(timeout: .seconds(1)) { [self] result in
            var entries: [Entry] = []
            var offsets: [TopicPartition: CommittedOffset] = [:]
            do throws(ClientError) {
                for chunk in try result.get() {
                    try chunk.forEachRecord { entries.append((chunk.partition, $0.offset)) }
                    offsets[chunk.partition] = CommittedOffset(chunk.nextOffset)
                }
            } catch {
                return onFailure()
            }
            let next = { [self] in audit(from: consumer, to: producer, onFailure: onFailure) }
            // If `auditsSlowly` is set, use two transactions. The second transaction processes only the last polled
            // record of each partition.
            let lastOffsets =
                auditsSlowly ? Dictionary(entries.map { ($0.partition, $0.offset) }) { $1 } : [:]
            let isLast = { (entry: Entry) in lastOffsets[entry.partition] == entry.offset }
            let firstOffsets = offsets.merging(lastOffsets.mapValues { CommittedOffset($0) }) { $1 }
            commit(
                entries.filter { !isLast($0) }, firstOffsets, with: producer, onFailure: onFailure
            ) {
                [self, entries, offsets] in
                commit(
                    entries.filter(isLast), offsets, with: producer, onFailure: onFailure,
                    then: next)
            }
        }
    }

    private typealias Entry = (partition: TopicPartition, offset: Offset)

    /// Writes one audit record for each of `entries`, and commits the consumer's `offsets` in the same transaction.
    /// Writes nothing if `entries` is empty.
    private func commit(
        _ entries: [Entry], _ offsets: [TopicPartition: CommittedOffset],
        with producer: LoopProducer,
        onFailure: @escaping () -> Void, then: @escaping () -> Void
    ) {
        guard !entries.isEmpty else { return then() }
        let records = entries.map {
            let text = "\($0.partition.partition):\($0.offset.rawValue)"
            return ProducerRecord(topic: Self.audit, partition: 0, value: SharedBytes(utf8: text))
        }
        let group = ConsumerGroupMetadata(groupID: Self.auditGroup)
        producer.sendInTransaction(records, offsets: .sendOffsets(offsets, group)) { [self] error in
            guard error == nil else { return onFailure() }
            guard auditsSlowly else { return then() }
            after(30...120, on: producer.loop, then)
        }
    }
}
