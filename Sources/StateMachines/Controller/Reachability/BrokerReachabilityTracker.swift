internal import Model

/// The result of one broker's attempts to connect to another broker.
public enum PeerReachability: Int8, Sendable {
    case reachable = 0
    /// The latest attempt has not succeeded yet, and the timeout has not expired.
    case undecided = 1
    case unreachable = 2
}

/// The active controller's record of which brokers can connect to which other brokers (docs/design/replication.md).
///
/// Each broker probes a few other brokers and reports the results in its heartbeats. A broker is unreachable if a
/// majority of the brokers that probe it cannot connect. The report of a broker that reaches no other broker is
/// ignored, because the fault is then probably on the side of the reporting broker.
struct BrokerReachabilityTracker: Sendable {
    /// The latest report of each active broker.
    private var reports: [BrokerID: [BrokerID: PeerReachability]] = [:]
    /// The brokers that send heartbeats but that their peers cannot connect to.
    private(set) var unreachable: Set<BrokerID> = []
    /// The earliest time at which the controller looks again for partitions that an unreachable broker leads.
    var nextLeaderCheck = Instant.zero

    /// Stores the report from a heartbeat, and determines which brokers are unreachable.
    ///
    /// - Parameter reporters: The active brokers that send reports. The result stays unchanged until each of them has
    ///   sent a heartbeat to this controller, because the first reports alone could form a false majority.
    mutating func record(
        _ report: [BrokerID: PeerReachability], from broker: BrokerID, reporters: Set<BrokerID>
    ) {
        let report = reporters.contains(broker) ? report : nil
        guard reports[broker] != report || reports.count != reporters.count else { return }
        reports[broker] = report
        reports = reports.filter { reporters.contains($0.key) }
        guard reports.count == reporters.count else { return }
        let suspects = reports.values.flatMap { $0.filter { $0.value == .unreachable }.keys }
        unreachable = reporters.intersection(suspects).filter(isUnreachableForMajority)
    }

    private func isUnreachableForMajority(_ broker: BrokerID) -> Bool {
        let results = reports.compactMap { reporter, report in
            isReliable(reporter, about: broker) ? report[broker] : nil
        }
        return results.count { $0 == .unreachable } * 2 > results.count
    }

    /// Returns true if there is evidence that the network of `reporter` works.
    private func isReliable(_ reporter: BrokerID, about broker: BrokerID) -> Bool {
        guard reporter != broker, let report = reports[reporter] else { return false }
        // One slow probe of a third broker must not end a fault that is already established.
        let isEstablished = unreachable.contains(broker)
        func works(_ result: PeerReachability?) -> Bool {
            result == .reachable || (isEstablished && result == .undecided)
        }
        // With only two brokers, the connection in the opposite direction is the only evidence.
        if report.count == 1 { return works(reports[broker]?[reporter]) }
        return report.values.contains { works($0) }
    }

    /// Returns true if `broker` has reported that it cannot connect to `peer`.
    func cannotConnect(from broker: BrokerID, to peer: BrokerID) -> Bool {
        reports[broker]?[peer] == .unreachable
    }
}
