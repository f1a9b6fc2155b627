public import Model

/// One log directory of one broker process. Slow replicas are detected for a whole directory, because all its replicas
/// share the same disk and the same network link.
public struct ReplicaLocation: Hashable, Comparable, Sendable {
    public let broker: BrokerID
    public let brokerEpoch: BrokerEpoch
    /// The ID of the log directory, as the partition's metadata lists it.
    public let directory: DirectoryID

    public init(broker: BrokerID, brokerEpoch: BrokerEpoch, directory: DirectoryID) {
        self.broker = broker
        self.brokerEpoch = brokerEpoch
        self.directory = directory
    }

    public static func < (a: Self, b: Self) -> Bool {
        let (left, right) = (a.directory.uuid, b.directory.uuid)
        return (a.broker, a.brokerEpoch, left.high, left.low)
            < (b.broker, b.brokerEpoch, right.high, right.low)
    }
}

/// A slow log directory of a broker. The replicas in that directory acknowledge records much later than the other
/// replicas of the same partitions.
public struct SlowReplica: Hashable, Sendable, CustomStringConvertible {
    public enum Cause: Hashable, Sendable {
        /// Disk syncs take too long in the log directory at `path`. The disk is not necessarily at fault, because an
        /// overloaded CPU also increases the measured sync times.
        case disk(path: String)
        /// The network link between the leader and the follower is presumed to be slow, because the follower has not
        /// reported slow syncs.
        case link
    }

    public let location: ReplicaLocation
    public let cause: Cause
    /// The latest measured acknowledgement latency of the replicas in the slow log directory.
    public let latency: Duration
    /// The baseline against which `latency` was judged to be slow: the acknowledgement latency of the other replicas of
    /// the same partitions.
    public let reference: Duration
    /// True if the slowness seems to move with the partition leaderships: another slow broker gave up its leaderships
    /// and recovered, and this log directory became slow just afterwards. In that case, the load on the partitions is
    /// the likely cause, so moving the leaderships again would not help.
    public let followsLeadership: Bool

    public var description: String {
        let broker = location.broker.rawValue
        let subject =
            switch cause {
            case .disk(let path): "Broker \(broker) is slow to write to \(path)"
            case .link: "Broker \(broker) is slow to fetch from the partition leader"
            }
        return "\(subject): it acknowledges records in \(latency.inMilliseconds) ms, "
            + "and the other replicas in \(reference.inMilliseconds) ms."
    }
}
