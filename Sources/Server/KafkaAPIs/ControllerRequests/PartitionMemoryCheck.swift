internal import Configuration
internal import Controller
internal import Metadata
internal import Model
internal import ServerCore

/// The check that the topics and partitions of one request fit in the active controller's memory limit (decision 0152).
///
/// Measuring the memory is not enough, because the replicas are opened only after the request has been committed. The
/// check therefore estimates the memory from the controller's latest image, which includes the uncommitted records of
/// earlier requests. It assumes that the other controllers have the same memory limit.
struct PartitionMemoryCheck {
    /// The estimated memory of a topic, without its partitions.
    private static let bytesPerTopic = 8 << 10
    /// The estimated memory of a partition's metadata, which every node holds.
    private static let bytesPerPartition = 2 << 10
    /// The estimated memory of a replica on the broker that hosts it.
    private static let bytesPerReplica = 8 << 10

    /// The memory that the cluster's topics may use, or nil if the node has no memory limit.
    private let budgetBytes: Int?
    private let image: MetadataImage
    /// The brokers that run in the same process as a controller.
    private var combinedNodes: [BrokerID] = []
    /// The memory that each accepted entry of the request needs in addition to its partitions.
    private let bytesPerEntry: Int
    /// The memory of the topics in `image`. It is an upper bound until `hasCountedReplicas` is true.
    private var existingBytes = 0
    private var hasCountedReplicas = false
    private var acceptedBytes = 0
    /// One element for each call of `allows` that returned false. The element is nil if the quota was the cause.
    private var rejections: [ControllerError?] = []

    /// - Parameters:
    ///   - node: The controller's node, or nil to allow every request.
    ///   - newTopics: The names of the topics that the request creates. Empty for a CreatePartitions request.
    init(on node: Node?, image: MetadataImage, newTopics: [Identifier] = []) {
        self.image = image
        bytesPerEntry = newTopics.isEmpty ? 0 : Self.bytesPerTopic
        guard let node, let limit = node.memory.limit else {
            budgetBytes = nil
            return
        }
        // The coordinators must be able to create their topics after the clients have used up the budget.
        let isInternal = !newTopics.isEmpty && newTopics.allSatisfy { InternalTopics.contains($0) }
        budgetBytes = limit / 2 + (isInternal ? limit / 16 : 0)
        combinedNodes = image.allBrokers.map(\.id).filter {
            $0 == node.configuration.nodeID || image.controller($0) != nil
        }
        var partitionCount = 0
        image.forEachTopic { partitionCount += $0.partitionCount }
        existingBytes = image.topicCount * Self.bytesPerTopic + partitionCount * partitionBytesMax
    }

    /// The memory of a partition that has a replica on every combined node.
    private var partitionBytesMax: Int {
        Self.bytesPerPartition + (combinedNodes.isEmpty ? 0 : Self.bytesPerReplica)
    }

    /// Returns true if one entry of the request may add `partitions`, and charges them to the memory budget and to
    /// `quota`. This method serves as the controller's `isWithinQuota` callback.
    mutating func allows(_ partitions: Int, quota: ControllerMutationQuota?) -> Bool {
        guard let budgetBytes else { return quota.allows(partitions) }
        let neededBytes = bytesPerEntry + partitions * partitionBytesMax
        if existingBytes + acceptedBytes + neededBytes > budgetBytes { countReplicas() }
        let freeBytes = budgetBytes - existingBytes - acceptedBytes
        guard neededBytes <= freeBytes else {
            let room = max(freeBytes - bytesPerEntry, 0) / partitionBytesMax
            rejections.append(
                ControllerError(
                    .policyViolation,
                    "Unable to add \(partitions) partition(s), because the memory limit of the active "
                        + "controller leaves room for \(room). Request fewer partitions, delete unused "
                        + "topics, or raise the memory limit."))
            return false
        }
        guard quota.allows(partitions) else {
            rejections.append(nil)
            return false
        }
        acceptedBytes += neededBytes
        return true
    }

    /// Replaces the upper bound in `existingBytes` with the estimate for the combined node that has the most replicas.
    /// This visits every partition, so it runs only near the limit.
    private mutating func countReplicas() {
        guard !hasCountedReplicas else { return }
        hasCountedReplicas = true
        var partitionCount = 0
        var replicaCounts: [BrokerID: Int] = [:]
        image.forEachPartition { _, _, partition in
            partitionCount += 1
            for replica in partition.replicas { replicaCounts[replica, default: 0] += 1 }
        }
        let replicaCount = combinedNodes.map { replicaCounts[$0] ?? 0 }.max() ?? 0
        existingBytes =
            image.topicCount * Self.bytesPerTopic + partitionCount * Self.bytesPerPartition
            + replicaCount * Self.bytesPerReplica
    }

    /// Returns `result` with the right error for each entry that did not fit in memory. The controller reports every
    /// entry that `allows` has rejected as THROTTLING_QUOTA_EXCEEDED, in the order of the calls.
    func reportingRejections<Value>(in result: ControllerResult<[TopicResult<Value>]>)
        -> ControllerResult<[TopicResult<Value>]>
    {
        guard !rejections.isEmpty else { return result }
        var remaining = rejections[...]
        let entries = result.response.map { entry -> TopicResult<Value> in
            guard case .failure(let error) = entry.outcome, error.code == .throttlingQuotaExceeded,
                let rejection = remaining.popFirst(), let memoryError = rejection
            else { return entry }
            return TopicResult(name: entry.name, outcome: .failure(memoryError))
        }
        return ControllerResult(result.records, entries)
    }
}
