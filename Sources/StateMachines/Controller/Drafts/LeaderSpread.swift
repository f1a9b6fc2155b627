internal import Model

/// The number of partition leaderships that each broker has gained in one controller operation. The controller uses
/// these counts to spread the partitions of a failed broker evenly over the other brokers (docs/design/replication.md).
struct LeaderSpread {
    private var gained: [BrokerID: Int] = [:]

    mutating func recordElection(of broker: BrokerID) { gained[broker, default: 0] += 1 }

    /// Returns the next leader among the `replicas` that may lead. This method chooses the preferred replica if
    /// possible, because the leadership would later return to the preferred replica anyway. Otherwise the method
    /// chooses the broker that has gained the fewest leaderships in the current controller operation. In a tie, the
    /// earlier element of `replicas` wins.
    func nextLeader(of replicas: [BrokerID], mayLead: (BrokerID) -> Bool) -> BrokerID? {
        if let preferred = replicas.first, mayLead(preferred) { return preferred }
        return replicas.filter(mayLead).min { gained[$0, default: 0] < gained[$1, default: 0] }
    }
}
