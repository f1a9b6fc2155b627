internal import Configuration
internal import Model
internal import Ports
internal import ServerCore
internal import Telemetry
internal import WireMessages

/// The client that reports each replica's log directory to the controller (KIP-858), like Kafka's `AssignmentsManager`.
/// A broker with several directories places replicas itself, and reports those whose directory is missing or wrong in
/// the metadata. The controller needs this to move leaders off a failed directory. Confined to the metadata loop.
///
/// The assignments of one loop iteration are batched, and at most one request is in flight.
final class DirectoryAssignmentsManager {
    /// The maximum number of directory assignments in one request, the same limit as in Kafka.
    static let batchMax = 2_250
    static let retryBackoff = Duration.milliseconds(200)

    private let node: Node
    private let loop: any EventLoop
    private let channel: ControllerChannel
    /// The replicas to report, in arrival order and without duplicates.
    private var waiting: [PartitionKey] = []
    private var wanted: [PartitionKey: DirectoryID] = [:]
    private var isInFlight = false
    private var isArmed = false
    var brokerEpoch = BrokerEpoch.none {
        didSet { if !waiting.isEmpty { arm() } }
    }

    init(node: Node, channel: ControllerChannel) {
        self.node = node
        self.channel = channel
        loop = node.world.metadataLoop
    }

    /// Queues a report that this broker's replica is in `directory`. The number of local replicas bounds the queue.
    func assign(_ key: PartitionKey, to directory: DirectoryID) {
        if wanted.updateValue(directory, forKey: key) == nil { waiting.append(key) }
        arm()
    }

    private func arm(after delay: Duration = .zero) {
        guard !isArmed, !isInFlight, brokerEpoch != .none else { return }
        isArmed = true
        guard delay > .zero else {
            loop.atEndOfIteration { [weak self] in self?.send() }
            return
        }
        loop.scheduleTimer(at: loop.now + delay) { [weak self] in self?.send() }
    }

    private func send() {
        isArmed = false
        guard !isInFlight, !waiting.isEmpty else { return }
        isInFlight = true
        let sent = waiting.prefix(Self.batchMax).compactMap { key in
            wanted[key].map { (key: key, directory: $0) }
        }
        channel.send(request(for: sent), versions: 0...0, timeout: .seconds(5)) { [weak self] in
            self?.handleResponse($0, sent)
        }
    }

    private func request(
        for assignments: [(key: PartitionKey, directory: DirectoryID)]
    ) -> AssignReplicasToDirsRequest {
        var request = AssignReplicasToDirsRequest(
            brokerID: node.configuration.nodeID.rawValue, brokerEpoch: brokerEpoch.rawValue)
        for (key, directory) in assignments {
            let place = request.directories.firstIndex { $0.id == directory.uuid }
            if place == nil {
                request.directories.append(.init(id: directory.uuid))
            }
            let own = place ?? request.directories.count - 1
            // Consecutive replicas of the same topic share one topic entry.
            if request.directories[own].topics.last?.topicID != key.topicID.uuid {
                request.directories[own].topics.append(.init(topicID: key.topicID.uuid))
            }
            let last = request.directories[own].topics.count - 1
            request.directories[own].topics[last].partitions.append(
                .init(partitionIndex: key.partition))
        }
        return request
    }

    private func handleResponse(
        _ result: Result<AssignReplicasToDirsResponse, PeerError>,
        _ sent: [(key: PartitionKey, directory: DirectoryID)]
    ) {
        isInFlight = false
        guard case .success(let response) = result, response.errorCode == .none else {
            // The broker epoch has changed or no controller is available. Retry the same assignments.
            arm(after: Self.retryBackoff)
            return
        }
        for directory in response.directories {
            for topic in directory.topics {
                for partition in topic.partitions where partition.errorCode != .none {
                    // The topic or the replica no longer exists, so the assignment is not retried.
                    node.log.write(
                        .info, "directoryAssignmentRejected", peer: "controller",
                        [
                            "topicID": TopicID(topic.topicID),
                            "partition": partition.partitionIndex, "cause": partition.errorCode,
                        ])
                }
            }
        }
        for (key, directory) in sent where wanted[key] == directory {
            wanted[key] = nil
        }
        waiting.removeAll { wanted[$0] == nil }
        if !waiting.isEmpty { arm() }
    }
}
