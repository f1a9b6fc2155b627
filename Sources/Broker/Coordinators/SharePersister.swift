internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import ShareState
internal import Wire
internal import WireMessages

/// Through it groups and the leaders of partitions have the state of share partitions kept: it finds the coordinators,
/// on this broker and on others, and asks again while they move (KIP-932 calls that the persister). Lives on one loop.
final class SharePersister {
    /// Requests that may wait at once; more are refused.
    static let waitingMax = 10_000
    static let pauseMin = Duration.milliseconds(20)
    static let pauseMax = Duration.seconds(1)

    private unowned let shard: Shard
    private let channels: BrokerChannels
    /// Requests that wait for their answers.
    private(set) var waitingCount = 0

    init(_ shard: Shard) {
        self.shard = shard
        channels = BrokerChannels(shard, for: "shares")
    }

    /// The metadata has news of a broker.
    func brokerChanged(_ id: BrokerID) { channels.brokerChanged(id) }

    /// Asks the coordinators of all partitions that `request` names: Initialize-, Read-, Write- or
    /// DeleteShareGroupState, or ReadShareGroupStateSummary. `done` runs once, on this loop, after
    /// `request.timeout.ms` at the latest, with a result for each partition in the order asked.
    ///
    /// What cannot be done in time is COORDINATOR_NOT_AVAILABLE; it may have been done nevertheless.
    func send<Request: ShareStateRequest>(
        _ request: Request, _ done: @escaping (Request.Response) -> Void
    ) {
        guard waitingCount < Self.waitingMax else {
            return done(Request.Response(refusing: request, .coordinatorNotAvailable))
        }
        waitingCount += 1
        let errand = ShareErrand(request) { [weak self] response in
            self?.waitingCount -= 1
            done(response)
        }
        // Nothing is asked.
        guard !errand.parts.isEmpty else { return errand.giveUp() }
        let timer = shard.loop.arm(at: shard.loop.now + patience) {
            errand.finished = nil
            errand.giveUp()
        }
        errand.finished = { [loop = shard.loop] in loop.disarm(timer) }
        seek(Array(errand.parts.indices), of: errand, failures: 0)
    }

    private var patience: Duration { shard.brokerSettings.duration("request.timeout.ms") }

    /// Asks the coordinators of some parts. Their topic is made when it is first needed.
    private func seek<Request: ShareStateRequest>(
        _ indices: [Int], of errand: ShareErrand<Request>, failures: Int
    ) {
        let bound = LoopBound((self, errand), on: shard.loop)
        shard.whenMade(InternalTopics.shareState) { _ in
            let (persister, errand) = bound.take()
            persister.route(indices, of: errand, failures)
        }
    }

    private func route<Request: ShareStateRequest>(
        _ indices: [Int], of errand: ShareErrand<Request>, _ failures: Int
    ) {
        guard !errand.isDone else { return }
        var leaders: [BrokerID: [Int]] = [:]
        for index in indices {
            let place = shard.image.place(
                of: errand.parts[index].key.coordinatorKey, in: InternalTopics.shareState)
            let leader = place.flatMap { shard.image.partition($0)?.leader }
            leaders[leader ?? .none, default: []].append(index)
        }
        for (leader, indices) in leaders.sorted(by: { $0.key < $1.key }) {
            ask(leader, Request(errand.group, indices.map { errand.parts[$0] })) {
                [weak self] response in
                self?.answered(indices, of: errand, response, failures)
            }
        }
    }

    /// Asks the coordinators on one broker; nil if it cannot be asked, or does not answer.
    private func ask<Request: ShareStateRequest>(
        _ leader: BrokerID, _ request: Request, _ done: @escaping (Request.Response?) -> Void
    ) {
        if leader == shard.nodeID {
            shard.answer(request, done)
        } else if let channel = channels.channel(to: leader) {
            channel.send(
                request, versions: Request.validVersions, timeout: patience + .seconds(1)
            ) { result in
                if case .success(let response) = result { done(response) } else { done(nil) }
            }
        } else {
            done(nil)
        }
    }

    private func answered<Request: ShareStateRequest>(
        _ indices: [Int], of errand: ShareErrand<Request>, _ response: Request.Response?,
        _ failures: Int
    ) {
        guard !errand.isDone else { return }
        // Brokers of other builds answer in any order.
        var results: [PartitionKey: Request.Result] = [:]
        for topic in response?.results ?? [] {
            for result in topic.partitions {
                results[PartitionKey(TopicID(topic.topicID), result.partition)] = result
            }
        }
        var again: [Int] = []
        for index in indices {
            let partition = errand.parts[index].key.partition
            if let result = results[partition], !isPassing(result.errorCode, partition) {
                errand.take(index, result)
            } else {
                again.append(index)
            }
        }
        guard !again.isEmpty else { return }
        let pause = Self.pauseMin.doubled(failures, upTo: Self.pauseMax)
        shard.loop.arm(at: shard.loop.now + pause) { [weak self] in
            guard !errand.isDone else { return }
            self?.seek(again, of: errand, failures: failures + 1)
        }
    }

    /// Whether another answer is to be expected soon: the coordinator moves or loads, or has not heard of the partition
    /// yet.
    private func isPassing(_ error: ErrorCode, _ partition: PartitionKey) -> Bool {
        switch error {
        case .notCoordinator, .coordinatorLoadInProgress, .coordinatorNotAvailable: true
        case .unknownTopicOrPartition: shard.image.partition(partition) != nil
        default: false
        }
    }
}

/// A request on its way to its coordinators.
private final class ShareErrand<Request: ShareStateRequest> {
    let group: Identifier
    let parts: [(key: ShareStateKey, part: Request.Topic.Part)]
    /// Called before the answer.
    var finished: (() -> Void)?
    private(set) var isDone = false
    /// One for each part, as far as they are known.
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

    func take(_ index: Int, _ result: Request.Result) {
        precondition(results[index] == nil, "what is known is not asked again")
        results[index] = result
        missing -= 1
        if missing == 0 { finish() }
    }

    /// The time is over.
    func giveUp() {
        if !isDone { finish() }
    }

    private func finish() {
        isDone = true
        finished?()
        finished = nil
        done(
            Request.Response(
                zip(parts, results).map { part, result in
                    let late = Request.result(part.key, .refused(.coordinatorNotAvailable))
                    return (part.key.partition.topicID.uuid, result ?? late)
                }))
    }
}
