internal import Bytes
internal import Client
internal import Model
internal import Ports

/// The operations that a `GroupRun` performs on a group member.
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
public final class SimulatedMember: SimulatedGroupMember, @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    /// The interval between offset commits.
    static let commitInterval = Duration.milliseconds(300)
    /// How long a slow member processes records before it polls again.
    static let workTime = Duration.milliseconds(200)

    public let number: Int
    private let host: SimulatedClientHost
    private let configuration: ConsumerConfiguration
    private let topic: Identifier
    private let book: GroupBook
    private var driver: ClientDriver?
    /// The next offset to read in each owned partition.
    private var positions: [TopicPartition: Offset] = [:]
    private var isCommitting = false
    private var isWorking = false
    private(set) var instanceID: Identifier?

    init(
        on host: SimulatedClientHost, number: Int, _ group: GroupConfiguration, topic: Identifier,
        book: GroupBook
    ) {
        self.host = host
        self.number = number
        self.topic = topic
        self.book = book
        instanceID = group.instanceID
        var configuration = ConsumerConfiguration.fromBeginning
        var group = group
        // Commit only the positions that were recorded in the `GroupBook`.
        group.commitsAutomatically = false
        configuration.group = group
        self.configuration = configuration
    }

    public func start() {
        host.run { [self] in
            let driver = host.makeConsumer(configuration) { [unowned self] in recordsCame() }
            self.driver = driver
            driver.onRebalance = { [unowned self] in heard($0) }
            do throws(ClientError) {
                try driver.subscribe(.topics([topic]))
            } catch {
                preconditionFailure("the consumer cannot subscribe: \(error)")
            }
            driver.pollBegan()
            tick()
        }
    }

    /// Commits offsets, revokes the assignment and leaves the group.
    public func leave() {
        host.run { [self] in
            driver?.leave { [self] in end() }
        }
    }

    /// Stops the member abruptly, without leaving the group.
    public func crash() { host.run { [self] in end() } }

    private func end() {
        driver?.close()
        driver = nil
        positions = [:]
        instanceID = nil
        book.gone(number)
    }

    private func heard(_ event: RebalanceEvent) {
        switch event {
        case .assigned(let partitions): book.assigned(partitions, to: number)
        case .revoked(let partitions), .lost(let partitions):
            book.released(partitions, by: number)
            for partition in partitions { positions[partition] = nil }
        case .commitFailed: break
        }
    }

    /// True for every second member. While a slow member processes records, the client buffers more of them and does
    /// not revoke any partitions.
    private var isSlow: Bool { number % 2 == 1 }

    private func recordsCame() {
        if !isWorking { take() }
    }

    private func take() {
        guard let driver else { return }
        do throws(ClientError) {
            let chunks = try driver.take()
            guard !chunks.isEmpty else { return }
            for chunk in chunks {
                var first: Offset?
                try chunk.forEachRecord { record in first = first ?? record.offset }
                book.read(
                    chunk.partition, from: first ?? chunk.nextOffset, to: chunk.nextOffset,
                    by: number)
                positions[chunk.partition] = chunk.nextOffset
            }
        } catch {
            book.timeline.add("member \(number): \(error)")
        }
        guard isSlow else { return driver.pollBegan() }
        isWorking = true
        host.runtime.loop.arm(at: host.runtime.loop.now + Self.workTime) { [weak self] in
            guard let self else { return }
            isWorking = false
            self.driver?.pollBegan()
            take()
        }
    }

    private func tick() {
        guard driver != nil else { return }
        commit()
        host.runtime.loop.arm(at: host.runtime.loop.now + Self.commitInterval) { [weak self] in
            self?.tick()
        }
    }

    private func commit() {
        guard let driver, !isCommitting, !positions.isEmpty else { return }
        isCommitting = true
        let asked = positions
        driver.commit(asked.mapValues { CommittedOffset($0) }, within: .seconds(5)) {
            [weak self] error in
            guard let self else { return }
            isCommitting = false
            if error == nil { book.committed(asked) }
        }
    }
}
