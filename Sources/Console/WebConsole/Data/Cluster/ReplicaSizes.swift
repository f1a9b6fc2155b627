internal import Diagnostics
internal import ClientCore
internal import ClientRuntime
internal import Health
internal import Model
internal import Wire
internal import WireMessages

/// The sizes of the replicas on each broker, in bytes.
struct ReplicaSizes: Sendable {
    /// The size of each partition on its leader.
    private(set) var ofLeaders: PerPartitionNumbers
    /// The total size of the replicas on each broker that has described all of its log directories.
    private(set) var ofBrokers: [Int32: Int64] = [:]

    /// Describes the log directories of all brokers. All sizes are unknown if the user may not describe the cluster.
    static func load(_ topology: Topology, using admin: Admin) async -> ReplicaSizes {
        var sizes = ReplicaSizes(ofLeaders: PerPartitionNumbers(of: topology.topics))
        guard topology.allowsOnCluster(.describe) else { return sizes }
        let responses = await concurrently(topology.upBrokers) { broker throws(ClientError) in
            let request = DescribeLogDirsRequest(topics: nil)
            return try await admin.send(request, to: .node(broker), within: brokerTimeout).message
        }
        for case (let broker, .success(let response)) in responses {
            var total: Int64 = 0
            for topic in response.results.flatMap(\.topics) {
                let partitions = topology[topic.name]?.partitions ?? []
                for replica in topic.partitions {
                    total = total.addingSaturating(max(0, replica.partitionSize))
                    let number = Int(replica.partitionIndex)
                    guard !replica.isFutureKey, partitions.indices.contains(number),
                        partitions[number].leader == broker.rawValue
                    else { continue }
                    sizes.ofLeaders[topic.name, replica.partitionIndex] = replica.partitionSize
                }
            }
            if response.errorCode == .none, response.results.allSatisfy({ $0.errorCode == .none }) {
                sizes.ofBrokers[broker.rawValue] = total
            }
        }
        return sizes
    }
}
