package import ClientRuntime
package import ConnectAPI
package import Model
internal import Ports

/// A task's consumer, with blocking methods for the task's thread. Calls take effect in the order in which they
/// are made.
package final class TaskConsumer: Sendable {
    package enum Event: Sendable {
        /// Fetched data, which is empty after a timeout.
        case chunks([FetchedChunk])
        /// A rebalance. After `assigned` and `revoked`, the consumer waits for `finishRebalance`.
        case rebalance(RebalanceEvent)
        case failed(ClientError)
    }

    /// The approximate maximum size in bytes of the data that one poll returns.
    fileprivate static let pollBytesMax = 1 << 20

    private let poller: LoopBound<Poller>

    package init(
        _ client: ClientConfiguration, _ settings: ConsumerConfiguration, runtime: ClientRuntime
    ) {
        poller = LoopBound(
            Poller(ClientDriver(client, consumer: settings, runtime: runtime)), on: runtime.loop)
    }

    func subscribe(_ subscription: Subscription) throws(ConnectError) {
        let subscribed = poller.promise(of: ClientError?.self) { poller, done in
            poller.driver.setHasRebalanceListener(true)
            do throws(ClientError) { try poller.driver.subscribe(subscription) } catch {
                return done(error)
            }
            done(nil)
        }
        try subscribed.check("subscribe to the topics", nil)
    }

    /// Reads these partitions without a group.
    package func assign(_ partitions: [(partition: TopicPartition, start: StartPosition)]) {
        poller.post { $0.driver.assign(partitions) }
    }

    /// Returns the offset after the data that `poll` has returned, or nil if it is not known yet.
    package func position(of partition: TopicPartition) throws(ConnectError) -> Offset? {
        try poller.promise(of: Offset?.self) { $1($0.driver.position(of: partition)) }
            .value("read its position", nil)
    }

    /// Returns the IDs under which these topics are fetched now. A topic whose ID is not known is left out.
    package func topicIDs(of topics: [Identifier]) throws(ConnectError) -> [Identifier: TopicID] {
        try poller.promise(of: [Identifier: TopicID].self) { poller, done in
            done(topics.reduce(into: [:]) { $0[$1] = poller.driver.topicID(of: $1) })
        }.value("read its metadata", nil)
    }

    /// Moves to the first record of a partition, and discards the data that was already fetched from it.
    package func seekToBeginning(of partition: TopicPartition) {
        poller.post { _ = $0.driver.seek(partition, to: .reset(.earliest)) }
    }

    /// Returns the next event. With `takesRecords` false, the poll only keeps the group membership going.
    package func poll(for timeout: Duration, takesRecords: Bool, _ interruption: Interruption)
        throws(ConnectError) -> Event
    {
        let event = poller.promise(of: Event.self) {
            $0.poll(for: timeout, takesRecords: takesRecords, then: $1)
        }
        // An interruption completes the poll instead of abandoning it, because its event may be a rebalance.
        let interrupt: @Sendable () -> Void = { [poller] in
            poller.post { $0.completePoll(.chunks([])) }
        }
        return try interruption.withHandler(interrupt) { () throws(ConnectError) in
            try event.value("poll", nil)
        }
    }

    func finishRebalance() { poller.post { $0.driver.rebalanceListenerFinished() } }

    func seek(to offsets: [TopicPartition: Offset]) {
        poller.post {
            for (partition, offset) in offsets {
                _ = $0.driver.seek(partition, to: .offset(offset))
            }
        }
    }

    func setPaused(_ partitions: [TopicPartition], _ isPaused: Bool) {
        poller.post { poller in
            for partition in partitions
            where poller.driver.setPaused(partition, isPaused) && isPaused {
                // Seeking discards the records that were already fetched.
                guard let position = poller.driver.position(of: partition) else { continue }
                _ = poller.driver.seek(partition, to: .offset(position))
            }
        }
    }

    func commit(
        _ offsets: [TopicPartition: CommittedOffset], within timeout: Duration,
        then: @escaping @Sendable (ClientError?) -> Void
    ) {
        poller.post { $0.driver.commit(offsets, within: timeout, then: then) }
    }

    /// Leaves the group, for at most `timeout`, and closes the consumer.
    package func close(within timeout: Duration) {
        let left = poller.promise(of: Bool.self) { poller, done in
            poller.driver.setHasRebalanceListener(false)
            poller.driver.rebalanceListenerFinished()
            poller.driver.leave { done(true) }
        }
        _ = left.wait(for: timeout)
        poller.post { $0.driver.close() }
    }
}

/// The part of a `TaskConsumer` that is confined to the event loop.
private final class Poller {
    let driver: ClientDriver
    /// The events that the task has not seen. The group waits for the task, so there are only a few.
    private var rebalances: [RebalanceEvent] = []
    private var waiting: (takesRecords: Bool, timer: TimerID, then: (TaskConsumer.Event) -> Void)?

    init(_ driver: ClientDriver) {
        self.driver = driver
        driver.onRecords = { [weak self] in self?.completePollIfReady() }
        driver.onRebalance = { [weak self] event in
            self?.rebalances.append(event)
            self?.completePollIfReady()
        }
    }

    func poll(
        for timeout: Duration, takesRecords: Bool, then: @escaping (TaskConsumer.Event) -> Void
    ) {
        let loop = driver.runtime.loop
        driver.pollStarted()
        let timer = loop.scheduleTimer(at: loop.now + timeout) { [weak self] in
            self?.completePoll(.chunks([]))
        }
        waiting = (takesRecords, timer, then)
        completePollIfReady()
    }

    private func completePollIfReady() {
        guard let waiting else { return }
        if !rebalances.isEmpty { return completePoll(.rebalance(rebalances.removeFirst())) }
        guard waiting.takesRecords else { return }
        do {
            let chunks = try driver.take(atMost: TaskConsumer.pollBytesMax)
            if !chunks.isEmpty { completePoll(.chunks(chunks)) }
        } catch {
            completePoll(.failed(error))
        }
    }

    func completePoll(_ event: TaskConsumer.Event) {
        guard let waiting = waiting.take() else { return }
        driver.runtime.loop.cancelTimer(waiting.timer)
        driver.pollEnded()
        waiting.then(event)
    }
}
