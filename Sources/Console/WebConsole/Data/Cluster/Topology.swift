internal import ClientRuntime
internal import Model
internal import Platform
internal import TextFormats
internal import Wire
internal import WireMessages

/// The brokers of a cluster, and the partitions of the topics that one user may describe.
struct Topology: Sendable {
    struct Partition: Hashable, Sendable {
        /// The leader's broker ID, or -1 if the partition has no leader.
        let leader: Int32
        let leaderEpoch: Int32
        let replicas: [Int32]
        let isr: [Int32]

        var isUnderReplicated: Bool { isr.count < replicas.count }
    }

    struct Topic: Hashable, Sendable {
        let name: Identifier
        let id: TopicID
        let isInternal: Bool
        /// The partitions, indexed by partition number.
        let partitions: [Partition]
        var permissions = Permissions()
    }

    struct Broker: Hashable, Sendable {
        let id: Int32
        /// The advertised address, or nil if the broker appears only in replica lists.
        var address: ServerAddress?
        var rack: Identifier?
        var isUp = false
        var leaderCount = 0
        var replicaCount = 0
        var outOfSyncCount = 0
    }

    let time: Timestamp
    let clusterID: String
    /// The brokers, including fenced brokers, sorted by ID.
    let brokers: [Broker]
    /// The topics, sorted by name.
    let topics: [Topic]
    /// A string that changes when `topics` changes. Only versions from the same process are comparable.
    let version: String
    private let topicIndexes: [Identifier: Int]
    /// The user's permissions on the cluster resource. A broker reports none unless they include Describe.
    let clusterPermissions: Permissions
    /// The health report of the broker that supplied the metadata, or nil if that broker runs Apache Kafka.
    let source: (report: BrokerHealthReport, receivedAt: Instant)?

    subscript(name: Identifier) -> Topic? { topicIndexes[name].map { topics[$0] } }

    subscript(partition: TopicPartition) -> Partition? {
        guard let all = self[partition.topic]?.partitions,
            all.indices.contains(Int(partition.partition))
        else { return nil }
        return all[Int(partition.partition)]
    }

    var upBrokers: [BrokerID] { brokers.filter(\.isUp).map { BrokerID($0.id) } }

    var partitionCount: Int { topics.reduce(0) { $0 + $1.partitions.count } }

    /// Returns true if the user's ACLs allow `operation` on the cluster resource.
    func allowsOnCluster(_ operation: AclOperation) -> Bool {
        clusterPermissions.allows(operation)
    }
}

extension Topology {
    /// Loads the topology with one DescribeCluster request and one Metadata request.
    static func load(_ admin: Admin) async throws(ClientError) -> Topology {
        let cluster = try await describeCluster(admin)
        try cluster.errorCode.check(cluster.errorMessage)
        var request = MetadataRequest(topics: nil, allowAutoTopicCreation: false)
        request.includeTopicAuthorizedOperations = true
        let metadata = try await admin.send(request).message
        try metadata.errorCode.check()
        let topics = metadata.topics.compactMap(Topic.init).sorted { $0.name < $1.name }
        var indexes = [Identifier: Int](minimumCapacity: topics.count)
        for (index, topic) in topics.enumerated() { indexes[topic.name] = index }
        return Topology(
            time: SystemClock.wall(), clusterID: cluster.clusterID,
            brokers: mergedBrokers(of: cluster, metadata, topics), topics: topics,
            version: String(UInt(bitPattern: topics.hashValue), radix: 36), topicIndexes: indexes,
            clusterPermissions: Permissions(bits: cluster.clusterAuthorizedOperations),
            source: BrokerHealthReport(in: cluster).map {
                ($0, SystemClock.monotonic())
            })
    }

    /// Returns a copy of the topology in which the `failed` brokers are removed from all leaderships and ISRs. An
    /// active controller would make this change itself, and would also elect new leaders.
    func excludingFailedBrokers(_ failed: Set<Int32>) -> Topology {
        guard !failed.isEmpty else { return self }
        let topics = topics.map { topic in
            let partitions = topic.partitions.map { partition in
                Partition(
                    leader: failed.contains(partition.leader) ? -1 : partition.leader,
                    leaderEpoch: partition.leaderEpoch, replicas: partition.replicas,
                    isr: partition.isr.filter { !failed.contains($0) })
            }
            return Topic(
                name: topic.name, id: topic.id, isInternal: topic.isInternal,
                partitions: partitions, permissions: topic.permissions
            )
        }
        let brokers = brokers.map { broker in
            guard failed.contains(broker.id) else { return broker }
            var broker = broker
            (broker.leaderCount, broker.outOfSyncCount) = (0, broker.replicaCount)
            return broker
        }
        return Topology(
            time: time, clusterID: clusterID, brokers: brokers, topics: topics,
            version: version + failed.sorted().map { "-\($0)" }.joined(),
            topicIndexes: topicIndexes,
            clusterPermissions: clusterPermissions, source: source)
    }

    private static func describeCluster(
        _ admin: Admin
    ) async throws(ClientError) -> DescribeClusterResponse {
        var request = DescribeClusterRequest()
        request.includeClusterAuthorizedOperations = true
        request.includeFencedBrokers = true
        request.includeBrokerHealth = true
        do {
            return try await admin.send(request, versions: 2...2).message
        } catch .unsupportedVersion {
            // Kafka lists fenced brokers only since 4.0 (KIP-1073).
            request.includeFencedBrokers = false
            return try await admin.send(request).message
        }
    }

    /// Merges the broker lists of the DescribeCluster and Metadata responses. The Metadata response determines which
    /// brokers are up, because only that response is consistent with the partition leaders.
    private static func mergedBrokers(
        of cluster: DescribeClusterResponse, _ metadata: MetadataResponse, _ topics: [Topic]
    ) -> [Broker] {
        var brokers: [Int32: Broker] = [:]
        for node in cluster.brokers {
            brokers[node.brokerID] = Broker(
                id: node.brokerID,
                address: ServerAddress(host: node.host, port: UInt16(clamping: node.port)),
                rack: node.rack)
        }
        for node in metadata.brokers {
            brokers[node.nodeID] = Broker(
                id: node.nodeID,
                address: ServerAddress(host: node.host, port: UInt16(clamping: node.port)),
                rack: node.rack, isUp: true)
        }
        for topic in topics {
            for partition in topic.partitions {
                for id in partition.replicas {
                    brokers[id, default: Broker(id: id)].addReplicaToCounts(partition)
                }
            }
        }
        return brokers.values.sorted { $0.id < $1.id }
    }

    /// Returns `topics` as the JSON array of `GET /api/cluster`.
    var topicsJSON: String {
        var writer = JSONWriter()
        func writeBrokerIDs(_ ids: [Int32]) {
            writer.beginArray()
            for id in ids { writer.integer(id) }
            writer.endArray()
        }
        writer.beginArray()
        for topic in topics {
            writer.beginObject()
            writer.name("name")
            writer.string(topic.name.text)
            writer.name("internal")
            writer.bool(topic.isInternal)
            writer.name("partitions")
            writer.beginArray()
            for partition in topic.partitions {
                writer.beginArray()
                writer.integer(partition.leader)
                writer.integer(partition.leaderEpoch)
                writeBrokerIDs(partition.replicas)
                writeBrokerIDs(partition.isr)
                writer.endArray()
            }
            writer.endArray()
            writer.endObject()
        }
        writer.endArray()
        return writer.text
    }

    /// The numbers of under-replicated partitions and of partitions without a leader.
    var problemCounts: (underReplicated: Int, offline: Int) {
        topics.map(\.problemCounts).reduce((0, 0)) { ($0.0 + $1.0, $0.1 + $1.1) }
    }
}

extension Topology.Topic {
    /// Converts a topic of a Metadata response. Returns nil if the broker could not describe the topic completely.
    fileprivate init?(_ topic: MetadataResponse.MetadataResponseTopic) {
        let sorted = topic.partitions.sorted { $0.partitionIndex < $1.partitionIndex }
        guard let name = topic.name, topic.errorCode == .none,
            sorted.enumerated().allSatisfy({ $0 == $1.partitionIndex })
        else { return nil }
        self.init(
            name: name, id: TopicID(topic.topicID), isInternal: topic.isInternal,
            partitions: sorted.map {
                Topology.Partition(
                    leader: $0.leaderID, leaderEpoch: $0.leaderEpoch, replicas: $0.replicaNodes,
                    isr: $0.isrNodes)
            }, permissions: Permissions(bits: topic.topicAuthorizedOperations))
    }

    var problemCounts: (underReplicated: Int, offline: Int) {
        (partitions.count(where: \.isUnderReplicated), partitions.count { $0.leader < 0 })
    }
}

extension Topology.Broker {
    fileprivate mutating func addReplicaToCounts(_ partition: Topology.Partition) {
        replicaCount += 1
        if partition.leader == id { leaderCount += 1 }
        if !partition.isr.contains(id) { outOfSyncCount += 1 }
    }
}
