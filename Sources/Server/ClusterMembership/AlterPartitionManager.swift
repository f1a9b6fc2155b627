internal import Configuration
internal import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Telemetry
internal import WireMessages

/// The client that sends the leaders' ISR changes to the controller (KIP-497), like Kafka's `AlterPartitionManager`. It
/// batches the changes of one loop iteration and has at most one request in flight. Confined to the metadata loop.
final class AlterPartitionManager {
    /// The supported AlterPartition versions. Version 3 carries broker epochs (KIP-903).
    static let versions: ClosedRange<Int16> = 3...3
    static let retryBackoff = Duration.milliseconds(50)

    private let node: Node
    private let loop: any EventLoop
    private let channel: ControllerChannel
    private let shards: [LoopBound<any MetadataListener>]
    var brokerEpoch = BrokerEpoch.none
    private var waiting: [ISRProposal] = []
    private var isInFlight = false
    private var isArmed = false

    init(node: Node, channel: ControllerChannel, shards: [LoopBound<any MetadataListener>]) {
        self.node = node
        self.channel = channel
        self.shards = shards
        loop = node.world.metadataLoop
    }

    /// Queues an ISR change. A partition has at most one pending change, so the number of led partitions bounds the
    /// queue.
    func propose(_ proposal: ISRProposal) {
        // A proposal from a newer leader epoch replaces an older one that waits for a retry.
        waiting.removeAll { $0.key == proposal.key }
        waiting.append(proposal)
        arm()
    }

    private func arm(at deadline: Instant? = nil) {
        guard !isArmed, !isInFlight else { return }
        isArmed = true
        guard let deadline else {
            loop.atEndOfIteration { [weak self] in self?.send() }
            return
        }
        loop.scheduleTimer(at: deadline) { [weak self] in self?.send() }
    }

    private func send() {
        isArmed = false
        guard !isInFlight, !waiting.isEmpty else { return }
        isInFlight = true
        let sent = waiting
        waiting = []
        channel.send(request(for: sent), versions: Self.versions, timeout: .seconds(5)) {
            [weak self] in self?.handleResponse($0, sent)
        }
    }

    private func request(for proposals: [ISRProposal]) -> AlterPartitionRequest {
        var request = AlterPartitionRequest()
        request.brokerID = node.configuration.nodeID.rawValue
        request.brokerEpoch = brokerEpoch.rawValue
        var topics = KeyIndexer<TopicID>()
        for proposal in proposals {
            let position = topics.position(of: proposal.key.topicID)
            if position == request.topics.count {
                request.topics.append(.init(topicID: proposal.key.topicID.uuid))
            }
            request.topics[position].partitions.append(partition(proposal))
        }
        return request
    }

    private func partition(_ proposal: ISRProposal) -> AlterPartitionRequest.PartitionData {
        var data = AlterPartitionRequest.PartitionData()
        data.partitionIndex = proposal.key.partition
        data.leaderEpoch = proposal.change.leaderEpoch.rawValue
        data.partitionEpoch = proposal.change.partitionEpoch.rawValue
        data.leaderRecoveryState = proposal.change.isRecovering ? 1 : 0
        data.newISRWithEpochs = proposal.change.members.map { member in
            var state = AlterPartitionRequest.BrokerState()
            state.brokerID = member.id.rawValue
            let isSelf = member.id == node.configuration.nodeID
            state.brokerEpoch = (isSelf ? brokerEpoch : member.brokerEpoch).rawValue
            return state
        }
        return data
    }

    private func handleResponse(
        _ result: Result<AlterPartitionResponse, PeerError>, _ sent: [ISRProposal]
    ) {
        isInFlight = false
        switch result {
        case .success(let response) where response.errorCode == .none:
            if !waiting.isEmpty { arm() }
            deliver(response, to: sent)
            if !waiting.isEmpty { arm(at: loop.now + Self.retryBackoff) }
        case .success(let response):
            retry(sent, cause: response.errorCode.name)
        case .failure(let error):
            retry(sent, cause: "\(error)")
        }
    }

    /// Retries changes whose outcome is unknown until the controller returns a result. In the meantime the leader must
    /// take both the old and the proposed ISR into account.
    private func retry(_ sent: [ISRProposal], cause: String) {
        node.log.write(.info, "alterPartitionFailed", peer: "controller", ["cause": cause])
        requeue(sent)
        if !waiting.isEmpty { arm(at: loop.now + Self.retryBackoff) }
    }

    private func requeue(_ sent: [ISRProposal]) {
        waiting = sent.filter { old in !waiting.contains { $0.key == old.key } } + waiting
    }

    private func notifyShard(_ proposal: ISRProposal, _ outcome: AlterPartitionOutcome) {
        shards[proposal.shard].run { $0.handleAlterPartitionOutcome(proposal, outcome) }
    }

    private func deliver(_ response: AlterPartitionResponse, to sent: [ISRProposal]) {
        var results: [PartitionKey: AlterPartitionResponse.PartitionData] = [:]
        for topic in response.topics {
            for partition in topic.partitions {
                results[PartitionKey(TopicID(topic.topicID), partition.partitionIndex)] = partition
            }
        }
        defer { node.log.writeSummaries() }
        for proposal in sent {
            guard let data = results[proposal.key] else {
                requeue([proposal])
                continue
            }
            switch AlterPartitionOutcome(data) {
            case .retriable:
                requeue([proposal])
            case let outcome:
                if data.errorCode != .none {
                    _ = node.log.addToSummary(
                        "isrChangeRejected", ["cause": data.errorCode],
                        partition: "\(proposal.key)",
                        totals: [:])
                }
                notifyShard(proposal, outcome)
            }
        }
    }
}
