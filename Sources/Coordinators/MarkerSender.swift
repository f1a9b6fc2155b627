internal import Configuration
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
final class MarkerSender {
    /// The most partitions in one request.
    static let requestMax = 1_000
    static let pauseMin = Duration.milliseconds(20)
    static let pauseMax = Duration.seconds(1)
    /// The number of attempts after which an unknown partition counts as deleted. Local metadata may be stale.
    static let missingMax = 5

    /// The markers to write for one transaction, on behalf of one coordinator epoch.
    private final class Errand {
        let order: MarkerOrder
        let coordinatorEpoch: LeaderEpoch
        weak var coordinator: TransactionCoordinator?

        init(_ order: MarkerOrder, _ coordinator: TransactionCoordinator) {
            self.order = order
            self.coordinator = coordinator
            coordinatorEpoch = coordinator.epoch
        }

        /// True while the coordinator that requested the markers is still active.
        var isCurrent: Bool { coordinator.map { $0.refusal == nil } ?? false }
    }

    /// A marker for one partition.
    private struct Marker {
        let errand: Errand
        let partition: TopicPartition
        var attempts = 0
    }

    private unowned let coordinatorManager: CoordinatorManager
    private var context: ShardContext { coordinatorManager.context }
    private let channels: BrokerChannels
    private var queues: [BrokerID: [Marker]] = [:]
    private var busy: Set<BrokerID> = []
    /// The number of markers that wait for a retry.
    private(set) var waitingCount = 0

    init(_ coordinatorManager: CoordinatorManager) {
        self.coordinatorManager = coordinatorManager
        channels = BrokerChannels(coordinatorManager.context, for: "markers")
    }

    func send(_ order: MarkerOrder, for coordinator: TransactionCoordinator) {
        let errand = Errand(order, coordinator)
        route(order.partitions.map { Marker(errand: errand, partition: $0) })
    }

    /// Updates the connection to a broker whose registration has changed.
    func brokerChanged(_ id: BrokerID) { channels.brokerChanged(id) }

    /// Queues each marker for the leader of its partition.
    private func route(_ markers: [Marker]) {
        var leaders: Set<BrokerID> = []
        var later: [Marker] = []
        var gone: [Marker] = []
        for marker in markers where marker.errand.isCurrent {
            let place = marker.partition
            let topic = context.image.topic(named: place.topic)
            if topic?.partition(place.partition) == nil, marker.attempts >= Self.missingMax {
                gone.append(marker)
            } else if let leader = topic?.partition(place.partition)?.leader {
                queues[leader, default: []].append(marker)
                leaders.insert(leader)
            } else {
                later.append(marker)
            }
        }
        if !gone.isEmpty { written(gone) }
        retry(later, because: .leaderNotAvailable)
        for leader in leaders.sorted() { flush(leader) }
    }

    private func flush(_ leader: BrokerID) {
        guard !busy.contains(leader), let queue = queues[leader], !queue.isEmpty else { return }
        let markers = Array(queue.prefix(Self.requestMax)).filter(\.errand.isCurrent)
        queues[leader] = queue.count > Self.requestMax ? Array(queue[Self.requestMax...]) : nil
        guard !markers.isEmpty else {
            flush(leader)
            return
        }
        busy.insert(leader)
        let groups = Self.grouped(markers)
        let request = Self.request(groups)
        let markersInOrder = groups.flatMap { $0 }
        if leader == context.nodeID {
            TransactionMarkerWriter.write(request, by: coordinatorManager.appender) { [weak self] response in
                self?.answered(leader, markersInOrder, .success(response))
            }
        } else if let channel = channels.channel(to: leader) {
            channel.send(
                request, versions: TransactionMarkerWriter.versions,
                timeout: context.brokerSettings.duration("request.timeout.ms") + .seconds(1)
            ) { [weak self] result in
                self?.answered(leader, markersInOrder, result)
            }
        } else {
            busy.remove(leader)
            retry(markersInOrder, because: .leaderNotAvailable)
        }
    }

    /// Groups markers by transaction and sorts each group by partition, which is the order used in the request.
    private static func grouped(_ markers: [Marker]) -> [[Marker]] {
        var groups: [[Marker]] = []
        var places: [ObjectIdentifier: Int] = [:]
        for marker in markers {
            let errand = ObjectIdentifier(marker.errand)
            if let place = places[errand] {
                groups[place].append(marker)
            } else {
                places[errand] = groups.count
                groups.append([marker])
            }
        }
        return groups.map { $0.sorted { $0.partition < $1.partition } }
    }

    private static func request(_ groups: [[Marker]]) -> WriteTxnMarkersRequest {
        var request = WriteTxnMarkersRequest()
        request.markers = groups.map { markers in
            let errand = markers[0].errand
            var told = WriteTxnMarkersRequest.WritableTxnMarker()
            told.producerID = errand.order.producerID.rawValue
            told.producerEpoch = errand.order.epoch
            told.transactionResult = errand.order.isCommit
            told.coordinatorEpoch = errand.coordinatorEpoch.rawValue
            told.transactionVersion = Int8(clamping: errand.order.clientVersion)
            told.topics = markers.map(\.partition).byTopic.map { topic, partitions in
                var listed = WriteTxnMarkersRequest.WritableTxnMarkerTopic()
                listed.name = topic
                listed.partitionIndexes = partitions
                return listed
            }
            return told
        }
        return request
    }

    private func answered(
        _ leader: BrokerID, _ markers: [Marker],
        _ result: Result<WriteTxnMarkersResponse, PeerError>
    ) {
        busy.remove(leader)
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
            let producer = marker.errand.order.producerID.rawValue
            let code = codes[producer]?[marker.partition] ?? .unknownServerError
            if code == .none {
                done.append(marker)
            } else {
                failed[code, default: []].append(marker)
            }
        }
        written(done)
        for (code, markers) in failed.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
            retry(markers, because: code)
        }
    }

    private func written(_ markers: [Marker]) {
        for group in Self.grouped(markers) {
            let errand = group[0].errand
            errand.coordinator?.marked(errand.order, in: group.map(\.partition))
        }
    }

    private func retry(_ markers: [Marker], because cause: ErrorCode) {
        guard let first = markers.first else { return }
        let most = markers.map(\.attempts).max() ?? 0
        // Warn only after enough attempts for a normal leader election to have finished.
        if most >= Self.missingMax {
            context.node.log.write(
                .warn, "markerWriteFailed", peer: first.partition.topic.text,
                [
                    "id": first.errand.order.id, "partition": first.partition,
                    "markers": markers.count, "cause": cause.name,
                ])
        }
        let pause = Self.pauseMin.doubled(most, upTo: Self.pauseMax)
        let again = markers.map { marker in
            var marker = marker
            marker.attempts += 1
            return marker
        }
        waitingCount += again.count
        context.loop.arm(at: context.loop.now + pause) { [weak self] in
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
