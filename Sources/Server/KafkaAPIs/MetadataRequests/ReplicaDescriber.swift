internal import Metadata
internal import Model
internal import ServerCore

/// Describes the replicas and leaders of the partitions in one Metadata or DescribeTopicPartitions response.
///
/// A response can have thousands of partitions, which have few brokers and few distinct replica lists. The describer
/// therefore keeps its recent results. Each table has a fixed size, and a new entry replaces the entry in its slot.
struct ReplicaDescriber {
    private struct Replica: Equatable {
        let broker: BrokerID
        let directory: DirectoryID
    }

    private let context: ShardContext
    private let listener: String
    private var lists = InlineArray<16, [Int32]>(repeating: [])
    private var replicas = InlineArray<64, (replica: Replica, isOffline: Bool)?>(repeating: nil)
    private var leaders = InlineArray<64, (id: BrokerID, hasListener: Bool)?>(repeating: nil)

    init(_ context: ShardContext, listener: String) {
        self.context = context
        self.listener = listener
    }

    /// Returns the broker IDs as a response lists them. Equal lists usually share their storage.
    mutating func ids(of brokers: [BrokerID]) -> [Int32] {
        guard !brokers.isEmpty else { return [] }
        let slot = brokers.reduce(0) { $0 &* 3 &+ Int($1.rawValue) } & (lists.count - 1)
        if !lists[slot].elementsEqual(brokers, by: { $0 == $1.rawValue }) {
            lists[slot] = brokers.map(\.rawValue)
        }
        return lists[slot]
    }

    /// Returns the replicas that are on a fenced or unknown broker, or in an offline log directory.
    mutating func offlineReplicas(of partition: PartitionImage) -> [Int32] {
        var offline: [Int32] = []
        for (broker, directory) in zip(partition.replicas, partition.directories)
        where isOffline(Replica(broker: broker, directory: directory)) {
            offline.append(broker.rawValue)
        }
        return offline
    }

    private mutating func isOffline(_ replica: Replica) -> Bool {
        let hash =
            Int(replica.broker.rawValue) ^ Int(truncatingIfNeeded: replica.directory.uuid.low)
        let slot = hash & (replicas.count - 1)
        if let known = replicas[slot], known.replica == replica { return known.isOffline }
        let isOffline =
            context.image.broker(replica.broker).map {
                $0.isFenced || !$0.hasOnline(replica.directory)
            } ?? true
        replicas[slot] = (replica, isOffline)
        return isOffline
    }

    /// Returns true if the broker is not fenced and has the client's listener.
    mutating func hasListener(_ leader: BrokerID) -> Bool {
        let slot = Int(leader.rawValue) & (leaders.count - 1)
        if let known = leaders[slot], known.id == leader { return known.hasListener }
        let hasListener = context.image.endpoint(of: leader, on: listener) != nil
        leaders[slot] = (leader, hasListener)
        return hasListener
    }
}
