internal import Configuration
internal import Health
internal import Metadata
internal import Model
internal import Ports
internal import ServerCore
internal import Telemetry
internal import Transactions
internal import WireMessages

/// The sender of WriteTxnMarkers requests, like Kafka's `TransactionMarkerChannelManager`. It retries until every
/// partition of an ended transaction has its marker. Confined to the loop of the coordinators that it serves.
///
/// At most one request per broker is in flight. Markers queued in the meantime are batched into the next request.
final class TransactionMarkerSender {
    /// The maximum number of partitions in one WriteTxnMarkers request.
    static let requestMax = 1_000
    static let backoffMin = Duration.milliseconds(20)
    static let backoffMax = Duration.seconds(1)
    /// The number of attempts after which an unknown partition counts as deleted. Local metadata may be stale.
    static let unknownPartitionAttemptsMax = 5
    /// The number of attempts after which a commit in a deleted topic completes even if the controller has not
    /// recorded it.
    static let unrecordedCommitAttemptsMax = 15

    /// The markers to write for one transaction, on behalf of one coordinator epoch.
    private final class PendingTransaction {
        let order: TransactionMarkerRequest
        let coordinatorEpoch: LeaderEpoch
        weak var coordinator: TransactionCoordinator?

        init(_ order: TransactionMarkerRequest, _ coordinator: TransactionCoordinator) {
            self.order = order
            self.coordinator = coordinator
            coordinatorEpoch = coordinator.epoch
        }

        /// True while the coordinator that requested the markers is still active.
        var isCurrent: Bool { coordinator.map { $0.rejection == nil } ?? false }
    }

    /// A transaction marker to write to one partition.
    private struct Marker {
        let transaction: PendingTransaction
        let partition: TopicPartition
        var attempts = 0
    }

    private unowned let coordinatorManager: CoordinatorManager
    private var context: ShardContext { coordinatorManager.context }
    private let channels: BrokerChannels
    private var queues: [BrokerID: [Marker]] = [:]
    private var brokersInFlight: Set<BrokerID> = []
    /// The number of transaction markers that wait for a retry.
    private(set) var waitingCount = 0

    init(_ coordinatorManager: CoordinatorManager) {
        self.coordinatorManager = coordinatorManager
        channels = BrokerChannels(coordinatorManager.context, for: "markers")
    }

    func send(_ order: TransactionMarkerRequest, for coordinator: TransactionCoordinator) {
        let transaction = PendingTransaction(order, coordinator)
        route(order.partitions.map { Marker(transaction: transaction, partition: $0) })
    }

    /// Updates the connection to a broker whose registration has changed.
    func brokerChanged(_ id: BrokerID) { channels.brokerChanged(id) }

    /// Queues each transaction marker for the leader of its partition.
    private func route(_ markers: [Marker]) {
        var leaders: Set<BrokerID> = []
        var later: [Marker] = []
        var deleted: [Marker] = []
        for marker in markers where marker.transaction.isCurrent {
            let place = marker.partition
            let topic = context.image.topic(named: place.topic)
            let isRecorded = topic != nil || recordCommitInDeletedTopic(marker)
            if topic?.partition(place.partition) == nil, isRecorded,
                marker.attempts >= Self.unknownPartitionAttemptsMax
            {
                deleted.append(marker)
            } else if let leader = topic?.partition(place.partition)?.leader {
                queues[leader, default: []].append(marker)
                leaders.insert(leader)
            } else {
                later.append(marker)
            }
        }
        if !deleted.isEmpty { reportWritten(deleted) }
        retry(later, because: .leaderNotAvailable)
        for leader in leaders.sorted() { flush(leader) }
    }

    /// Handles a COMMIT marker that cannot be written because its topic was deleted. The method requests that the
    /// controller store the commit in the cluster metadata. If an operator undeletes the topic later, the marker can
    /// then still be written (docs/design/replication.md).
    ///
    /// - Returns: False if the commit still has to appear in the cluster metadata. The caller must then keep the marker
    ///   and retry.
    private func recordCommitInDeletedTopic(_ marker: Marker) -> Bool {
        let order = marker.transaction.order
        guard order.isCommit, marker.attempts < Self.unrecordedCommitAttemptsMax,
            let topic = context.image.latestDeletedTopic(named: marker.partition.topic),
            !topic.hasCommit(of: order.producerID)
        else { return true }
        let (producer, id) = (order.producerID, topic.id)
        context.controlPlane?.run { $0.reportCommit(of: producer, inDeletedTopic: id) }
        return false
    }

    private func flush(_ leader: BrokerID) {
        guard !brokersInFlight.contains(leader), let queue = queues[leader], !queue.isEmpty else {
            return
        }
        let markers = Array(queue.prefix(Self.requestMax)).filter(\.transaction.isCurrent)
        queues[leader] = queue.count > Self.requestMax ? Array(queue[Self.requestMax...]) : nil
        guard !markers.isEmpty else {
            flush(leader)
            return
        }
        brokersInFlight.insert(leader)
        let groups = Self.groupByTransaction(markers)
        let request = Self.request(groups)
        let markersInOrder = groups.flatMap { $0 }
        if leader == context.nodeID {
            TransactionMarkerWriter.write(request, by: coordinatorManager.appender) {
                [weak self] response in
                self?.handleResponse(leader, markersInOrder, .success(response))
            }
        } else if let channel = channels.channel(to: leader) {
            channel.send(
                request, versions: TransactionMarkerWriter.versions,
                timeout: context.brokerSettings.duration("request.timeout.ms") + .seconds(1)
            ) { [weak self] result in
                self?.handleResponse(leader, markersInOrder, result)
            }
        } else {
            brokersInFlight.remove(leader)
            retry(markersInOrder, because: .leaderNotAvailable)
        }
    }

    /// Groups markers by transaction and sorts each group by partition, which is the order used in the request.
    private static func groupByTransaction(_ markers: [Marker]) -> [[Marker]] {
        var groups: [[Marker]] = []
        var places: [ObjectIdentifier: Int] = [:]
        for marker in markers {
            let transaction = ObjectIdentifier(marker.transaction)
            if let place = places[transaction] {
                groups[place].append(marker)
            } else {
                places[transaction] = groups.count
                groups.append([marker])
            }
        }
        return groups.map { $0.sorted { $0.partition < $1.partition } }
    }

    private static func request(_ groups: [[Marker]]) -> WriteTxnMarkersRequest {
        var request = WriteTxnMarkersRequest()
        request.markers = groups.map { markers in
            let transaction = markers[0].transaction
            return WriteTxnMarkersRequest.WritableTxnMarker(
                producerID: transaction.order.producerID.rawValue,
                producerEpoch: transaction.order.epoch,
                transactionResult: transaction.order.isCommit,
                topics: markers.map(\.partition).byTopic.map { topic, partitions in
                    WriteTxnMarkersRequest.WritableTxnMarkerTopic(
                        name: topic, partitionIndexes: partitions)
                }, coordinatorEpoch: transaction.coordinatorEpoch.rawValue,
                transactionVersion: Int8(clamping: transaction.order.clientVersion))
        }
        return request
    }

    private func handleResponse(
        _ leader: BrokerID, _ markers: [Marker],
        _ result: Result<WriteTxnMarkersResponse, PeerError>
    ) {
        brokersInFlight.remove(leader)
        guard case .success(let response) = result else {
            // Reroute the queued markers too, because their partitions may also have a new leader.
            retry(markers + (queues.removeValue(forKey: leader) ?? []), because: .networkException)
            return
        }
        defer { flush(leader) }
        let codes = response.codes
        var done: [Marker] = []
        var failed: [ErrorCode: [Marker]] = [:]
        for marker in markers {
            let producer = marker.transaction.order.producerID.rawValue
            let code = codes[producer]?[marker.partition] ?? .unknownServerError
            if code == .none {
                done.append(marker)
            } else {
                failed[code, default: []].append(marker)
            }
        }
        reportWritten(done)
        for (code, markers) in failed.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
            retry(markers, because: code)
        }
    }

    private func reportWritten(_ markers: [Marker]) {
        for group in Self.groupByTransaction(markers) {
            let transaction = group[0].transaction
            transaction.coordinator?.markersWritten(transaction.order, in: group.map(\.partition))
        }
    }

    private func retry(_ markers: [Marker], because cause: ErrorCode) {
        guard let first = markers.first else { return }
        let most = markers.map(\.attempts).max() ?? 0
        // Warn only after enough attempts for a normal leader election to have finished.
        if most >= Self.unknownPartitionAttemptsMax {
            context.node.log.write(
                .warn, "markerWriteFailed", peer: first.partition.topic.text,
                [
                    "id": first.transaction.order.id, "partition": first.partition,
                    "markers": markers.count, "cause": cause.name,
                ])
            // Record the failure, so that the health checks report it. The missing markers block the producer and
            // `read_committed` consumers, but these clients receive no error that would reveal the problem.
            let (text, now) = (
                "writing transaction markers fails with \(cause.name)", context.loop.now
            )
            context.node.health.withRequestFailures {
                $0.recordCoordinatorFailure(cause: text, at: now)
            }
        }
        let backoff = Self.backoffMin.doubled(most, upTo: Self.backoffMax)
        let again = markers.map { marker in
            var marker = marker
            marker.attempts += 1
            return marker
        }
        waitingCount += again.count
        context.loop.scheduleTimer(at: context.loop.now + backoff) { [weak self] in
            self?.waitingCount -= again.count
            self?.route(again)
        }
    }
}

extension WriteTxnMarkersResponse {
    /// The error codes by producer ID and partition. Other broker implementations may return results in any order.
    fileprivate var codes: [Int64: [TopicPartition: ErrorCode]] {
        var codes: [Int64: [TopicPartition: ErrorCode]] = [:]
        for marker in markers {
            for topic in marker.topics {
                for partition in topic.partitions {
                    let place = TopicPartition(topic.name, partition.partitionIndex)
                    codes[marker.producerID, default: [:]][place] = partition.errorCode
                }
            }
        }
        return codes
    }
}
