internal import Configuration
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Replicas
internal import ServerCore
internal import Synchronization
internal import WireMessages

/// A client that looks up the end offsets (high watermarks) of partitions from their local or remote leaders. Confined
/// to one loop.
final class EndOffsetClient {
    /// The maximum number of attempts for a partition that fails with a retriable error.
    static let attemptsMax = 5
    static let backoffMin = Duration.milliseconds(20)
    static let backoffMax = Duration.milliseconds(500)
    private static let versions: ClosedRange<Int16> = 1...11

    typealias OffsetsByPartition = [PartitionKey: EndOffset]

    private unowned let coordinatorManager: CoordinatorManager
    private var context: ShardContext { coordinatorManager.context }
    private let channels: BrokerChannels

    init(_ coordinatorManager: CoordinatorManager) {
        self.coordinatorManager = coordinatorManager
        channels = BrokerChannels(coordinatorManager.context, for: "offsets")
    }

    /// Updates the connection to a broker whose registration has changed.
    func brokerChanged(_ id: BrokerID) { channels.brokerChanged(id) }

    /// Calls `done` once, on this loop, with each partition's end offset as consumers see it, or with an error.
    func fetchEndOffsets(
        _ partitions: [PartitionKey], failures: Int = 0,
        _ done: @escaping (OffsetsByPartition) -> Void
    ) {
        let byLeader = Dictionary(grouping: partitions) {
            context.image.partition($0)?.leader ?? .none
        }
        let gather = ResultCollector<OffsetsByPartition>(count: byLeader.count) {
            [weak self] found in
            let all = found.reduce(into: [:]) { $0.merge($1) { first, _ in first } }
            let retriable = partitions.filter { all[$0]?.isRetriable ?? false }
            guard let self, !retriable.isEmpty, failures + 1 < Self.attemptsMax else {
                return done(all)
            }
            let backoff = Self.backoffMin.doubled(failures, upTo: Self.backoffMax)
            self.context.loop.scheduleTimer(at: self.context.loop.now + backoff) { [weak self] in
                guard let self else { return done(all) }
                self.fetchEndOffsets(retriable, failures: failures + 1) {
                    done(all.merging($0) { $1 })
                }
            }
        }
        let leaders = byLeader.sorted { $0.key < $1.key }
        for (index, (leader, partitions)) in leaders.enumerated() {
            queryLeader(leader, partitions) { gather.record(index, $0) }
        }
    }

    private func queryLeader(
        _ leader: BrokerID, _ partitions: [PartitionKey],
        _ done: @escaping (OffsetsByPartition) -> Void
    ) {
        if leader == context.nodeID { return queryLocal(partitions, done) }
        guard let channel = channels.channel(to: leader) else {
            return done(OffsetsByPartition(partitions, failing: .leaderNotAvailable))
        }
        channel.send(
            request(partitions), versions: Self.versions,
            timeout: context.brokerSettings.duration("request.timeout.ms")
        ) { [weak self] result in
            var found = OffsetsByPartition(partitions, failing: .networkException)
            if case .success(let response) = result, let image = self?.context.image {
                found.update(response, image)
            }
            done(found)
        }
    }

    /// Looks up the partitions that this broker leads.
    private func queryLocal(
        _ partitions: [PartitionKey], _ done: @escaping (OffsetsByPartition) -> Void
    ) {
        let found = Mutex(OffsetsByPartition())
        let home = coordinatorManager.replicaManager
        PartitionQuery.run(on: home, partitions, readsHighWatermark: true) { owner, key, _ in
            let lookup = OffsetLookup.PartitionLookup(
                index: key.partition, timestamp: OffsetLookup.SpecialTimestamp.latest,
                currentLeaderEpoch: .none, reader: .consumer(readCommitted: false, at: nil),
                version: Self.versions.upperBound)
            // The latest offset needs no search, so no large batch can be left over.
            var large: BatchTimestampSearch?
            let result = OffsetLookup.resolve(owner, key, lookup, large: &large)
            let end = EndOffset(error: result.error, offset: Offset(result.offset))
            found.withLock { $0[key] = end }
        } finish: {
            done(found.withLock { $0 })
        }
    }

    private func request(_ partitions: [PartitionKey]) -> ListOffsetsRequest {
        var request = ListOffsetsRequest(replicaID: -1)
        for (id, keys) in Dictionary(grouping: partitions, by: \.topicID) {
            guard let topic = context.image.topic(id) else { continue }
            let entries = keys.map {
                ListOffsetsRequest.ListOffsetsPartition(
                    partitionIndex: $0.partition, currentLeaderEpoch: -1,
                    timestamp: OffsetLookup.SpecialTimestamp.latest)
            }
            request.topics.append(.init(name: topic.name, partitions: entries))
        }
        request.topics.sort { $0.name < $1.name }
        return request
    }
}

/// A partition's end offset as consumers see it, or the error of the lookup.
struct EndOffset: Sendable {
    var error = ErrorCode.none
    var offset = Offset.none

    fileprivate var isRetriable: Bool { error != .none && error.retryPolicy != .fail }
}

extension EndOffsetClient.OffsetsByPartition {
    fileprivate init(_ partitions: [PartitionKey], failing error: ErrorCode) {
        self = [:]
        for key in partitions { self[key] = EndOffset(error: error) }
    }

    fileprivate mutating func update(_ response: ListOffsetsResponse, _ image: MetadataImage) {
        for topic in response.topics {
            guard let id = image.topicID(named: topic.name) else { continue }
            for partition in topic.partitions {
                let key = PartitionKey(id, partition.partitionIndex)
                guard self[key] != nil else { continue }
                self[key] = EndOffset(
                    error: partition.errorCode, offset: Offset(partition.offset))
            }
        }
    }
}
