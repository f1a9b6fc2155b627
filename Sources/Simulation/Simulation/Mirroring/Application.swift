internal import Bytes
internal import ClientRuntime
internal import InvariantChecking
internal import Metadata
internal import Model
internal import Ports
internal import SimulatedIO
internal import WireMessages

/// The simulated clients of the cluster that currently accepts writes. There are three clients:
///
/// - `BankApplication` writes transactions to its ledger topic.
/// - A non-transactional producer writes filler records (*notes*) to the same topic, several records per batch. As a
///   result, the consumer of that topic sometimes commits an offset that lies inside a batch.
/// - A third client uses a repartition topic (the *queue*) as Kafka Streams does. The client writes records, commits an
///   offset without a transaction, and then deletes the records below that offset.
final class Application: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    /// The only partition of the simulated repartition topic. The application writes consecutive numbers to this
    /// partition, and begins a new range of numbers each time it starts.
    static let queue = TopicPartition("queue-repartition", 0)
    static let queueGroup: Identifier = "queue"
    /// The size of the range of numbers that each run of the simulated application can use. The application numbers its
    /// bank transfers and the records in its repartition topic. To keep these numbers unique, run 0 counts from 0, run
    /// 1 counts from 100,000, and so on.
    static let generationDistance = 100_000
    private static let notesPerBatch = 6

    let bank: BankApplication
    /// The offsets in the topic `BankApplication.ledger` at which a truncation would split a batch of non-transactional
    /// records. For example, a batch with the offsets 10 to 12 adds 11 and 12 to this set. The simulation uses these
    /// offsets to test failovers that truncate a log in the middle of a batch.
    private(set) var offsetsInsideBatches: Set<Int64> = []
    private let cluster: SimulatedCluster
    private let host: SimulatedClientHost
    private var nextNumber: Int

    /// Starts the clients.
    ///
    /// - Parameter generation: A number that increases with each start of the application.
    init(on cluster: SimulatedCluster, generation: Int) {
        (self.cluster, host) = (cluster, cluster.makeClient())
        nextNumber = generation * Self.generationDistance
        bank = BankApplication(in: cluster, pauseMax: 1_500)
        (bank.transferCount, bank.auditsSlowly) = (nextNumber, true)
        bank.hasLongTransfers = true
        // Shift the numbers in the transactional IDs by one at each start of the application, for example from 0...2 to
        // 1...3. After each restart, one ID is thus never used again. This lets the simulation detect the loss of that
        // ID's last transaction. If the ID were reused, its newer records could hide the loss.
        bank.firstTeller = generation
        bank.start()
        host.runtime.loop.post { [self] in
            writeNotes(with: LoopProducer(host.configuration, runtime: host.runtime))
            enqueue(
                with: LoopProducer(host.configuration, runtime: host.runtime),
                LoopAdmin(host.configuration, runtime: host.runtime))
        }
    }

    func kill() {
        bank.kill()
        host.losePower()
    }

    private func after(_ milliseconds: ClosedRange<Int>, _ work: @escaping () -> Void) {
        let loop = host.runtime.loop
        loop.scheduleTimer(at: loop.now + .milliseconds(cluster.randomInt(milliseconds)), work)
    }

    private func writeNotes(with producer: LoopProducer) {
        let note = ProducerRecord(
            topic: BankApplication.ledger, partition: 0, value: SharedBytes(utf8: "note"))
        for number in 1...Self.notesPerBatch {
            producer.send(note) { [self] result in
                // Stop writing after an error, which occurs when a switch has made the topic read-only.
                guard case .success(let written) = result else { return }
                if number > 1 { offsetsInsideBatches.insert(written.offset.rawValue) }
                guard number == Self.notesPerBatch else { return }
                after(100...400) { [self] in writeNotes(with: producer) }
            }
        }
    }

    /// Produces a record to the repartition topic. In half of the calls, the method then commits the offset after that
    /// record as the consumer group's offset, and deletes all records below that offset. Kafka Streams does the same
    /// after it has processed the records of a repartition topic.
    private func enqueue(with producer: LoopProducer, _ admin: LoopAdmin) {
        let record = ProducerRecord(
            topic: Self.queue.topic, partition: 0, value: SharedBytes(utf8: "\(nextNumber)"))
        nextNumber += 1
        producer.send(record) { [self] result in
            // Stop producing after an error. The values in the topic must be consecutive numbers, and it is unknown
            // whether this record was written.
            guard case .success(let written) = result else { return }
            let next = { [self] in after(100...400) { [self] in enqueue(with: producer, admin) } }
            guard cluster.randomInt(0...1) == 0 else { return next() }
            let offset = written.offset + 1
            let group = ConsumerGroupMetadata(groupID: Self.queueGroup)
            admin.commitOffsets([Self.queue: CommittedOffset(offset)], as: group) { [self] in
                if $0.value?.allSatisfy({ $0.failure == nil }) == true {
                    deleteRecords(below: offset, with: admin)
                }
                next()
            }
        }
    }

    private func deleteRecords(below offset: Offset, with admin: LoopAdmin) {
        guard let leader = cluster.checker.inSync(Self.queue).last else { return }
        cluster.checker.allowDeletion(Self.queue, upTo: offset)
        let partition = DeleteRecordsRequest.DeleteRecordsPartition(
            partitionIndex: 0, offset: offset.rawValue)
        let request = DeleteRecordsRequest(
            topics: [.init(name: Self.queue.topic, partitions: [partition])], timeoutMs: 1_000)
        // Ignore a failure of this request. The application's next DeleteRecords request also deletes these records.
        admin.send(request, to: .node(leader)) { _ in }
    }
}
