internal import ClientRuntime
internal import ConnectAPI
internal import Model

/// The recent errors of source partitions that a task cannot read, such as a missing ACL. The task continues with its
/// other partitions, and shows these errors as warnings in its status.
struct SourcePartitionErrors {
    private static let countMax = 20
    /// The time after which an error that has not recurred counts as resolved. A persistent error recurs much sooner.
    private static let lifetime = Duration.seconds(15)

    private let context: any TaskContext
    private let cluster: String
    /// The uptime at which each error last occurred, by its description.
    private var lastSeen: [String: Duration] = [:]

    init(cluster: String, context: any TaskContext) {
        (self.cluster, self.context) = (cluster, context)
    }

    /// Records an error that affects only some partitions, and returns true. Returns false for all other errors.
    mutating func record(_ error: ClientError) -> Bool {
        switch error {
        case .rejected, .corruptBatch: break
        default: return false
        }
        let cause = "\(error)"
        guard lastSeen[cause] != nil || lastSeen.count < Self.countMax else { return true }
        if lastSeen.updateValue(context.uptime, forKey: cause) == nil {
            context.log.warn("sourcePartitionNotRead", ["cluster": cluster, "cause": cause])
            publishWarnings()
        }
        return true
    }

    /// Removes the errors that no longer occur from the status.
    mutating func removeExpiredErrors() {
        let (count, oldest) = (lastSeen.count, context.uptime - Self.lifetime)
        lastSeen = lastSeen.filter { $0.value >= oldest }
        if lastSeen.count < count { publishWarnings() }
    }

    private func publishWarnings() {
        context.reportWarnings(
            lastSeen.keys.sorted().map {
                "The task cannot read a partition in cluster \(cluster), and keeps retrying: \($0). Check the "
                    + "topic's ACLs and the brokers' logs, or add the topic to topics.exclude."
            })
    }
}
