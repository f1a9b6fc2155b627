internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import Replicas
internal import RequestDispatch
internal import ServerCore
internal import Telemetry
internal import Wire
internal import WireMessages

/// A client that looks up the high watermarks of partitions, and the timestamps at committed offsets, from their local
/// or remote leaders. Confined to the collector's loop.
///
/// A lookup is not retried, because the next scrape repeats it. A shard or broker that has not completed its previous
/// lookup is skipped, so a frozen leader delays one scrape and accumulates no requests.
final class PartitionEndClient {
    /// The time for which a scrape waits for the leaders.
    static let timeout = Duration.seconds(2)
    /// The time after which a connection that does not respond is closed.
    private static let requestTimeout = Duration.seconds(30)
    private static let versions: ClosedRange<Int16> = 6...11

    typealias Ends = [PartitionKey: PartitionEnd]
    private typealias Wanted = [(key: PartitionKey, offsets: [Offset])]

    private let node: Node
    private let shards: [LoopBound<Shard>]
    private let loop: any EventLoop
    private var connections: [BrokerID: PeerConnection] = [:]
    private var requestsInFlight: [BrokerID: Int] = [:]
    private var busyShards: Set<Int> = []

    init(node: Node, shards: [LoopBound<Shard>], on loop: any EventLoop) {
        self.node = node
        self.shards = shards
        self.loop = loop
    }

    /// Calls `done` once, within `timeout`, with the partitions whose leaders responded.
    func lookUp(
        _ offsets: [PartitionKey: [Offset]], in image: MetadataImage,
        replicas: [PartitionKey: ReplicaSnapshot], done: @escaping (Ends) -> Void
    ) {
        var known = Ends()
        var local: [Int: Wanted] = [:]
        var remote: [BrokerID: Wanted] = [:]
        for (key, offsets) in offsets {
            if let end = replicas[key]?.leader?.highWatermark {
                known[key] = PartitionEnd(highWatermark: end)
                let behind = offsets.filter { $0 < end }
                if behind.isEmpty { continue }
                local[node.shardIndex(of: key), default: []].append((key, behind))
            } else if let leader = image.partition(key)?.leader, leader != node.configuration.nodeID
            {
                remote[leader, default: []].append((key, offsets))
            }
        }
        closeConnections(unusedBy: image)
        let results = PartialResults<Ends>(on: loop)
        for (index, wanted) in local where busyShards.insert(index).inserted {
            query(shard: index, wanted, known, into: results)
        }
        for (leader, wanted) in remote where requestsInFlight[leader, default: 0] == 0 {
            for part in Self.split(wanted) { query(leader: leader, part, image, into: results) }
        }
        results.whenComplete(timeout: Self.timeout) { parts in
            done(parts.reduce(into: known) { $0.merge($1) { $1 } })
        }
    }

    // MARK: Local leaders

    private func query(
        shard index: Int, _ wanted: Wanted, _ known: Ends, into results: PartialResults<Ends>
    ) {
        let ends = wanted.map { known[$0.key]?.highWatermark ?? .zero }
        let queries = zip(wanted, ends).map {
            FirstRecordLookup.Query(key: $0.key, offsets: $0.offsets, end: $1)
        }
        results.expect()
        let reply = LoopBound(
            { (records: [[FirstRecord]]) in
                self.busyShards.remove(index)
                var found = Ends()
                for (place, partition) in wanted.enumerated() {
                    found[partition.key] = PartitionEnd(
                        highWatermark: ends[place], offsets: partition.offsets,
                        records: records[place])
                }
                results.add(found)
            }, on: loop)
        shards[index].post { shard in
            FirstRecordLookup.run(on: shard.replicaManager, queries) { records in
                reply.post { $0(records) }
            }
        }
    }

    // MARK: Remote leaders

    /// Divides the partitions into requests that stay within the leader's limit on offsets.
    private static func split(_ wanted: Wanted) -> [Wanted] {
        var parts: [Wanted] = []
        var space = 0
        for partition in wanted {
            if partition.offsets.count > space {
                parts.append([])
                space = FirstRecordLookup.offsetsMax
            }
            parts[parts.count - 1].append(partition)
            space -= partition.offsets.count
        }
        return parts
    }

    private func query(
        leader: BrokerID, _ wanted: Wanted, _ image: MetadataImage,
        into results: PartialResults<Ends>
    ) {
        guard let connection = connection(to: leader, image) else { return }
        results.expect()
        requestsInFlight[leader, default: 0] += 1
        connection.send(
            Self.request(wanted, image), versions: Self.versions, timeout: Self.requestTimeout
        ) { [weak self] result in
            self?.requestsInFlight[leader, default: 1] -= 1
            switch result {
            case .success(let response): results.add(self?.ends(in: response, wanted, image) ?? [:])
            case .failure(let error):
                self?.logFailure(of: leader, cause: "\(error)", level: .debug)
                results.add([:])
            }
        }
    }

    private static func request(_ wanted: Wanted, _ image: MetadataImage) -> ListOffsetsRequest {
        var request = ListOffsetsRequest(replicaID: -1)
        for (id, partitions) in Dictionary(grouping: wanted, by: \.key.topicID) {
            guard let name = image.topic(id)?.name else { continue }
            let entries = partitions.map { key, offsets in
                var partition = ListOffsetsRequest.ListOffsetsPartition(
                    partitionIndex: key.partition, timestamp: OffsetLookup.SpecialTimestamp.latest)
                partition.firstRecordOffsets = offsets.map(\.rawValue)
                return partition
            }
            request.topics.append(.init(name: name, partitions: entries))
        }
        return request
    }

    private func ends(
        in response: ListOffsetsResponse, _ wanted: Wanted, _ image: MetadataImage
    ) -> Ends {
        let requested = Dictionary(uniqueKeysWithValues: wanted.map { ($0.key, $0.offsets) })
        var found = Ends()
        for topic in response.topics {
            guard let id = image.topicID(named: topic.name) else { continue }
            for partition in topic.partitions {
                let key = PartitionKey(id, partition.partitionIndex)
                if partition.errorCode == .topicAuthorizationFailed,
                    let leader = image.partition(key)?.leader
                {
                    logFailure(of: leader, cause: Self.deniedCause, level: .warn)
                }
                guard partition.errorCode == .none, let offsets = requested[key] else { continue }
                found[key] = PartitionEnd(
                    highWatermark: Offset(partition.offset), offsets: offsets,
                    records: (partition.firstRecordTimestamps ?? []).map(FirstRecord.init(encoded:))
                )
            }
        }
        return found
    }

    private static let deniedCause =
        "The leader denied ListOffsets. Allow this broker's principal to describe all topics."

    private func logFailure(of leader: BrokerID, cause: String, level: LogLevel) {
        node.log.write(
            level, "consumerLagLookupFailed", peer: "\(leader.rawValue)",
            ["broker": leader.rawValue, "cause": cause])
    }

    private func connection(to id: BrokerID, _ image: MetadataImage) -> PeerConnection? {
        if let known = connections[id] { return known }
        guard let endpoint = endpoint(of: id, image) else { return nil }
        let connection = PeerConnection(
            host: endpoint.host, port: endpoint.port,
            clientID: "broker-\(node.configuration.nodeID.rawValue)-consumer-lag", loop: loop,
            transport: node.world.transport,
            security: node.interBrokerSecurity.withExpectedNodeID(id))
        connections[id] = connection
        return connection
    }

    /// Closes the connections to brokers that were fenced or have another address, which fails their requests.
    private func closeConnections(unusedBy image: MetadataImage) {
        for (id, connection) in connections {
            let endpoint = endpoint(of: id, image)
            if endpoint?.host == connection.host, endpoint?.port == connection.port { continue }
            connections[id] = nil
            connection.close()
        }
    }

    private func endpoint(of id: BrokerID, _ image: MetadataImage) -> Endpoint? {
        guard let broker = image.broker(id), !broker.isFenced else { return nil }
        return broker.endpoint(of: node.configuration.interBrokerListener)
    }
}
