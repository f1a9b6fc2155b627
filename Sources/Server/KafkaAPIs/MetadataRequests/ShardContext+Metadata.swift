internal import Metadata
internal import Model
internal import ServerCore

extension ShardContext {
    /// Returns the replicas that are on a fenced or unknown broker, or in an offline log directory.
    func offlineReplicas(of partition: PartitionImage) -> [BrokerID] {
        zip(partition.replicas, partition.directories).filter { id, directory in
            guard let broker = image.broker(id), !broker.isFenced else { return true }
            return !broker.hasOnline(directory)
        }.map(\.0)
    }

    /// Returns the broker to which clients should send admin requests. Every broker forwards them, so this broker
    /// names itself: it is known to be alive, whereas the active controller may just have died. A fenced broker is
    /// missing from the broker list and names another one.
    func advertisedController(on listener: String) -> BrokerID {
        if image.endpoint(of: nodeID, on: listener) != nil { return nodeID }
        return image.allBrokers.first { image.endpoint(of: $0.id, on: listener) != nil }?.id
            ?? .none
    }
}
