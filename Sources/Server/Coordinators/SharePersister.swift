internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import ServerCore
internal import Shares
package import Wire
internal import WireMessages

/// The client through which group coordinators and partition leaders access share partition state (KIP-932), like
/// Kafka's `DefaultStatePersister`. It routes requests to local or remote share coordinators and retries while a
/// coordinator moves. Confined to one loop.
package final class SharePersister {
    /// The maximum number of persister requests that can be pending. Further requests are rejected.
    static let waitingMax = 10_000
    static let backoffMin = Duration.milliseconds(20)
    static let backoffMax = Duration.seconds(1)

    private unowned let coordinatorManager: CoordinatorManager
    private var context: ShardContext { coordinatorManager.context }
    private let channels: BrokerChannels
    /// The number of share state requests that have not completed yet.
    private(set) var waitingCount = 0

    init(_ coordinatorManager: CoordinatorManager) {
        self.coordinatorManager = coordinatorManager
        channels = BrokerChannels(coordinatorManager.context, for: "shares")
    }

    /// Updates the connection to a broker whose registration has changed.
    func brokerChanged(_ id: BrokerID) { channels.brokerChanged(id) }

    /// Sends `request` to the coordinators of all its partitions. The request is an Initialize-, Read-, Write- or
    /// DeleteShareGroupState, or a ReadShareGroupStateSummary. `done` runs once, on this loop, within
    /// `request.timeout.ms`, with one result per partition in request order.
    ///
    /// A partition that times out reports COORDINATOR_NOT_AVAILABLE. Its change may still have been applied.
    package func send<Request: ShareStateRequest>(
        _ request: Request, _ done: @escaping (Request.Response) -> Void
    ) {
        guard waitingCount < Self.waitingMax else {
            return done(Request.Response(rejecting: request, .coordinatorNotAvailable))
        }
        waitingCount += 1
        let pending = PersisterRequest(request) { [weak self] response in
            self?.waitingCount -= 1
            done(response)
        }
        // An empty request completes immediately.
        guard !pending.parts.isEmpty else { return pending.expire() }
        let timer = context.loop.scheduleTimer(at: context.loop.now + requestTimeout) {
            pending.finished = nil
            pending.expire()
        }
        pending.finished = { [loop = context.loop] in loop.cancelTimer(timer) }
        dispatch(Array(pending.parts.indices), of: pending, failures: 0)
    }

    private var requestTimeout: Duration { context.brokerSettings.duration("request.timeout.ms") }

    /// Sends the partitions at `indices` to their coordinators. Creates `__share_group_state` first if it does not
    /// exist.
    private func dispatch<Request: ShareStateRequest>(
        _ indices: [Int], of pending: PersisterRequest<Request>, failures: Int
    ) {
        coordinatorManager.topicWaiter.ensureInternalTopic(InternalTopics.shareState) {
            self.route(indices, of: pending, failures)
        }
    }

    private func route<Request: ShareStateRequest>(
        _ indices: [Int], of pending: PersisterRequest<Request>, _ failures: Int
    ) {
        guard !pending.isDone else { return }
        var leaders: [BrokerID: [Int]] = [:]
        for index in indices {
            let place = context.coordinatorPartition(
                of: pending.parts[index].key.coordinatorKey, in: InternalTopics.shareState)
            let leader = place.flatMap { context.image.partition($0)?.leader }
            leaders[leader ?? .none, default: []].append(index)
        }
        for (leader, indices) in leaders.sorted(by: { $0.key < $1.key }) {
            sendToBroker(leader, Request(pending.group, indices.map { pending.parts[$0] })) {
                [weak self] response in
                self?.handleResponse(indices, of: pending, response, failures)
            }
        }
    }

    /// Sends `request` to one broker. `done` receives nil if the broker is unreachable or does not respond.
    private func sendToBroker<Request: ShareStateRequest>(
        _ leader: BrokerID, _ request: Request, _ done: @escaping (Request.Response?) -> Void
    ) {
        if leader == context.nodeID {
            coordinatorManager.handleShareStateRequest(request, done)
        } else if let channel = channels.channel(to: leader) {
            channel.send(
                request, versions: Request.validVersions, timeout: requestTimeout + .seconds(1)
            ) { result in
                if case .success(let response) = result { done(response) } else { done(nil) }
            }
        } else {
            done(nil)
        }
    }

    private func handleResponse<Request: ShareStateRequest>(
        _ indices: [Int], of pending: PersisterRequest<Request>, _ response: Request.Response?,
        _ failures: Int
    ) {
        guard !pending.isDone else { return }
        // Other broker implementations may return results in any order.
        var results: [PartitionKey: Request.Result] = [:]
        for topic in response?.results ?? [] {
            for result in topic.partitions {
                results[PartitionKey(TopicID(topic.topicID), result.partition)] = result
            }
        }
        var again: [Int] = []
        for index in indices {
            let partition = pending.parts[index].key.partition
            if let result = results[partition], !isRetriable(result.errorCode, partition) {
                pending.setResult(index, result)
            } else {
                again.append(index)
            }
        }
        guard !again.isEmpty else { return }
        let backoff = Self.backoffMin.doubled(failures, upTo: Self.backoffMax)
        context.loop.scheduleTimer(at: context.loop.now + backoff) { [weak self] in
            guard !pending.isDone else { return }
            self?.dispatch(again, of: pending, failures: failures + 1)
        }
    }

    /// Returns true if `error` is retriable: the coordinator is moving or loading, or its metadata lacks the partition.
    private func isRetriable(_ error: ErrorCode, _ partition: PartitionKey) -> Bool {
        switch error {
        case .notCoordinator, .coordinatorLoadInProgress, .coordinatorNotAvailable: true
        case .unknownTopicOrPartition: context.image.partition(partition) != nil
        default: false
        }
    }
}

/// A pending persister request and the results collected for it so far.
private final class PersisterRequest<Request: ShareStateRequest> {
    let group: Identifier
    let parts: [(key: ShareStateKey, part: Request.Topic.Part)]
    /// A callback that runs just before the persister response is delivered.
    var finished: (() -> Void)?
    private(set) var isDone = false
    /// The result of each partition, or nil while it is outstanding.
    private var results: [Request.Result?]
    private var missing: Int
    private let done: (Request.Response) -> Void

    init(_ request: Request, _ done: @escaping (Request.Response) -> Void) {
        group = request.groupID
        parts = request.parts
        results = Array(repeating: nil, count: parts.count)
        missing = parts.count
        self.done = done
    }

    func setResult(_ index: Int, _ result: Request.Result) {
        precondition(results[index] == nil, "a partition received two results")
        results[index] = result
        missing -= 1
        if missing == 0 { finish() }
    }

    /// Completes the request. Outstanding partitions fail with COORDINATOR_NOT_AVAILABLE.
    func expire() {
        if !isDone { finish() }
    }

    private func finish() {
        isDone = true
        finished?()
        finished = nil
        done(
            Request.Response(
                zip(parts, results).map { part, result in
                    let late = Request.result(part.key, .rejected(.coordinatorNotAvailable))
                    return (part.key.partition.topicID.uuid, result ?? late)
                }))
    }
}
