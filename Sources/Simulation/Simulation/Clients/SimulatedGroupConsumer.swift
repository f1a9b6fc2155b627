internal import Bytes
internal import ClientRuntime
internal import InvariantChecking
internal import Model
internal import Ports

/// The operations that a `ConsumerGroupScenario` performs on a group member.
protocol SimulatedGroupMember: AnyObject {
    /// The static member's `group.instance.id`. Nil for a dynamic member, or after the member has stopped.
    var instanceID: Identifier? { get }
    func start()
    /// Revokes the member's assignment and leaves the group.
    func leave()
    /// Stops the member abruptly, without leaving the group.
    func crash()
}

/// A consumer group member that uses the production client. It reads its assigned partitions and commits its positions.
public final class SimulatedGroupConsumer: SimulatedGroupMember, @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    /// The interval between offset commits.
    static let commitInterval = Duration.milliseconds(300)
    /// How long a slow member processes records before it polls again.
    static let workTime = Duration.milliseconds(200)

    public let number: Int
    private let host: SimulatedClientHost
    private let configuration: ConsumerConfiguration
    private let topic: Identifier
    private let history: GroupHistory
    private var consumer: LoopConsumer?
    /// The next offset to read in each owned partition.
    private var positions: [TopicPartition: Offset] = [:]
    private var isCommitting = false
    private var isWorking = false
    private(set) var instanceID: Identifier?

    init(
        on host: SimulatedClientHost, number: Int, _ group: GroupConfiguration, topic: Identifier,
        history: GroupHistory
    ) {
        self.host = host
        self.number = number
        self.topic = topic
        self.history = history
        instanceID = group.instanceID
        var configuration = ConsumerConfiguration.fromBeginning
        var group = group
        // Commit only the positions that were recorded in the `GroupHistory`.
        group.commitsAutomatically = false
        configuration.group = group
        self.configuration = configuration
    }

    public func start() {
        host.run { [self] in
            let consumer = host.makeConsumer(configuration)
            consumer.onRecords = { [unowned self] in recordsArrived() }
            self.consumer = consumer
            consumer.onRebalance = { [unowned self] in handleRebalance($0) }
            do throws(ClientError) {
                try consumer.subscribe(.topics([topic]))
            } catch {
                preconditionFailure("the consumer cannot subscribe: \(error)")
            }
            consumer.markPollStarted()
            tick()
        }
    }

    /// Commits offsets, revokes the assignment and leaves the group.
    public func leave() {
        host.run { [self] in
            consumer?.close(within: .seconds(3_600)) { [self] in end() }
        }
    }

    /// Stops the member abruptly, without leaving the group.
    public func crash() { host.run { [self] in end() } }

    private func end() {
        consumer?.close()
        consumer = nil
        positions = [:]
        instanceID = nil
        history.removeMember(number)
    }

    private func handleRebalance(_ event: RebalanceEvent) {
        switch event {
        case .assigned(let partitions): history.assigned(partitions, to: number)
        case .revoked(let partitions), .lost(let partitions):
            history.released(partitions, by: number)
            for partition in partitions { positions[partition] = nil }
        case .commitFailed: break
        }
    }

    /// True if this member processes records slowly, as every odd-numbered member does. While it processes records, its
    /// client buffers more of them and does not revoke any partitions.
    private var isSlow: Bool { number % 2 == 1 }

    private func recordsArrived() {
        if !isWorking { processRecords() }
    }

    private func processRecords() {
        guard let consumer else { return }
        do throws(ClientError) {
            let chunks = try consumer.take()
            guard !chunks.isEmpty else { return }
            for chunk in chunks {
                var first: Offset?
                try chunk.forEachRecord { record in first = first ?? record.offset }
                history.read(
                    chunk.partition, from: first ?? chunk.nextOffset, to: chunk.nextOffset,
                    by: number)
                positions[chunk.partition] = chunk.nextOffset
            }
        } catch {
            history.timeline.add("member \(number): \(error)")
        }
        guard isSlow else { return consumer.markPollStarted() }
        isWorking = true
        host.runtime.loop.scheduleTimer(at: host.runtime.loop.now + Self.workTime) { [weak self] in
            guard let self else { return }
            isWorking = false
            self.consumer?.markPollStarted()
            processRecords()
        }
    }

    private func tick() {
        guard consumer != nil else { return }
        commit()
        host.runtime.loop.scheduleTimer(at: host.runtime.loop.now + Self.commitInterval) {
            [weak self] in
            self?.tick()
        }
    }

    private func commit() {
        guard let consumer, !isCommitting, !positions.isEmpty else { return }
        isCommitting = true
        let offsets = positions
        consumer.commit(offsets.mapValues { CommittedOffset($0) }, within: .seconds(5)) {
            [weak self] error in
            guard let self else { return }
            isCommitting = false
            if error == nil { history.committed(offsets) }
        }
    }
}
