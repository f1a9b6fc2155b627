internal import Configuration
internal import Controller
internal import InternalRecords
internal import Metadata
internal import Model
internal import ServerCore

/// The check that the topics and partitions of one request fit in the memory limits of the active controller and of all
/// registered brokers (docs/design/requests.md).
///
/// Measuring the memory is not enough, because the replicas are opened only after the request has been committed. The
/// check therefore estimates the memory from the controller's latest image, which includes the uncommitted records of
/// earlier requests. It assumes that every new partition adds a replica to every broker.
struct PartitionMemoryCheck {
    /// The estimated memory of a topic, without its partitions.
    static let bytesPerTopic = 8 << 10
    /// The estimated memory of a partition's metadata, which every node holds.
    private static let bytesPerPartition = 2 << 10
    /// The estimated memory of a replica on the broker that hosts it.
    private static let bytesPerReplica = 8 << 10

    /// The memory that one node has for topics.
    private struct Budget {
        let nodeID: BrokerID
        let bytes: Int
        /// The memory of one replica. It is 0 in the budget of the controller, which holds only the metadata.
        let bytesPerReplica: Int
    }

    private let image: MetadataImage
    /// The budgets of the nodes that have a memory limit.
    private var budgets: [Budget] = []
    /// The number of topics that each accepted entry of the request adds.
    private let topicsPerEntry: Int
    /// The replicas of each partition that is being undeleted. These partitions are not in the image yet.
    private var restoringPartitions: [[BrokerID]] = []
    private var existingPartitions = 0
    /// The number of existing replicas on each broker, or nil until `countReplicas` has been called.
    private var replicaCounts: [BrokerID: Int]?
    private var acceptedTopics = 0
    private var acceptedPartitions = 0
    /// One element for each call of `allows` that returned false. The element is nil if the quota was the cause.
    private var rejections: [ControllerError?] = []

    /// - Parameters:
    ///   - node: The controller's node, or nil to check only the brokers.
    ///   - newTopics: The names of the topics that the request creates. Empty for other requests.
    init(on node: Node?, image: MetadataImage, newTopics: [Identifier] = []) {
        self.image = image
        topicsPerEntry = newTopics.isEmpty ? 0 : 1
        // The coordinators must be able to create their topics after the clients have used up the budget.
        let isInternal = !newTopics.isEmpty && newTopics.allSatisfy { InternalTopics.contains($0) }
        let sixteenths = isInternal ? 9 : 8
        for broker in image.allBrokers {
            guard let limit = MemoryLimitFeature.limit(of: broker) else { continue }
            let bytes = limit / 16 * sixteenths
            budgets.append(
                Budget(nodeID: broker.id, bytes: bytes, bytesPerReplica: Self.bytesPerReplica))
        }
        if let node, let limit = node.memory.limit {
            let nodeID = node.configuration.nodeID
            budgets.append(
                Budget(nodeID: nodeID, bytes: limit / 16 * sixteenths, bytesPerReplica: 0))
        }
        guard !budgets.isEmpty else { return }
        restoringPartitions = image.restoringTopics.flatMap { $0.layout()?.partitions ?? [] }
            .map { $0.replicas.map { BrokerID($0) } }
        existingPartitions = restoringPartitions.count + image.partitionCounts.all
    }

    /// Returns true if one entry of the request may add `partitions`, and charges them to the memory budgets and to
    /// `quota`. This method serves as the controller's `isWithinQuota` callback.
    mutating func allows(_ partitions: Int, quota: ControllerMutationQuota?) -> Bool {
        if replicaCounts == nil, budgets.contains(where: { freePartitions(in: $0) < partitions }) {
            countReplicas()
        }
        if let fullest = budgets.min(by: { freePartitions(in: $0) < freePartitions(in: $1) }),
            freePartitions(in: fullest) < partitions
        {
            let message =
                "Unable to add \(partitions) partition(s), because the memory limit of node "
                + "\(fullest.nodeID.rawValue) allows only \(freePartitions(in: fullest)) more. Request fewer "
                + "partitions, delete unused topics, or raise the memory limit."
            rejections.append(ControllerError(.policyViolation, message))
            return false
        }
        guard quota.allows(partitions) else {
            rejections.append(nil)
            return false
        }
        acceptedTopics += topicsPerEntry
        acceptedPartitions += partitions
        return true
    }

    /// Charges one replica of an existing partition to each of `brokers`.
    ///
    /// - Throws: POLICY_VIOLATION if one of the brokers has no memory for the replica. Nothing is charged then.
    mutating func admitReplicas(on brokers: [BrokerID]) throws(ControllerError) {
        let affected = budgets.filter { $0.bytesPerReplica > 0 && brokers.contains($0.nodeID) }
        guard !affected.isEmpty else { return }
        if replicaCounts == nil { countReplicas() }
        if let full = affected.first(where: { freeBytes(in: $0) < $0.bytesPerReplica }) {
            throw ControllerError(
                .policyViolation,
                "Unable to add a replica to broker \(full.nodeID.rawValue), because its memory limit allows no "
                    + "more replicas. Choose another broker, move replicas away from it, or raise its memory limit."
            )
        }
        for budget in affected { replicaCounts?[budget.nodeID, default: 0] += 1 }
    }

    /// The error for the most recent entry that `allows` rejected, or nil if the quota caused that rejection.
    var lastRejection: ControllerError? { rejections.last ?? nil }

    /// Returns the number of partitions that the next entry of the request may add. Until the replicas have been
    /// counted, the result is a lower bound.
    private func freePartitions(in budget: Budget) -> Int {
        freeBytes(in: budget) / (Self.bytesPerPartition + budget.bytesPerReplica)
    }

    private func freeBytes(in budget: Budget) -> Int {
        let topics = image.topicCount + acceptedTopics + topicsPerEntry
        let existingReplicas = replicaCounts.map { $0[budget.nodeID] ?? 0 } ?? existingPartitions
        var freeBytes = budget.bytes - topics * Self.bytesPerTopic
        freeBytes -= (existingPartitions + acceptedPartitions) * Self.bytesPerPartition
        freeBytes -= (existingReplicas + acceptedPartitions) * budget.bytesPerReplica
        return max(freeBytes, 0)
    }

    /// Counts the replicas of each broker. This method visits every partition, so it is called only near a limit.
    private mutating func countReplicas() {
        var counts: [BrokerID: Int] = [:]
        image.forEachPartition { _, _, partition in
            for replica in partition.replicas { counts[replica, default: 0] += 1 }
        }
        for replica in restoringPartitions.joined() { counts[replica, default: 0] += 1 }
        replicaCounts = counts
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
