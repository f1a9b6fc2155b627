internal import Model

/// Tracks a period in which this node has no working quorum leader, in order to limit repeated log messages.
///
/// A voter without a majority starts a pre-vote about twice a second, indefinitely. The node logs each kind of
/// transition once per outage, and a diagnosis at a fixed interval.
struct QuorumOutage {
    /// How long an election may take before the node reports the quorum as unavailable.
    static let reportDelay = Duration.seconds(3)
    /// The interval at which the node logs again that the quorum is still unavailable.
    static let reportInterval = Duration.seconds(30)

    let since: Instant
    /// True once the node has logged `quorumUnavailable`.
    var isReported = false
    /// The voters that have responded since the outage began or was last reported.
    var responding: Set<BrokerID> = []
    private var logged: [String] = []

    init(since: Instant) { self.since = since }

    /// Returns true the first time that `transition` occurs in this outage.
    mutating func shouldLog(_ transition: String) -> Bool {
        guard !logged.contains(transition) else { return false }
        logged.append(transition)
        return true
    }

    /// Returns the likely cause of the outage and what an operator should do.
    func diagnosis(voters: [BrokerID], own: BrokerID) -> (cause: String, remedy: String) {
        let silent = voters.filter { $0 != own && !responding.contains($0) }.sorted()
        let majority = voters.count / 2 + 1
        let lead = "The controller quorum has no leader that this node can reach."
        guard !voters.isEmpty else {
            return (
                "\(lead) This node has not discovered the voters yet.",
                "Start the controllers, and check controller.quorum.bootstrap.servers."
            )
        }
        guard voters.count - silent.count < majority else {
            return (
                "\(lead) A majority of the voters responds, but no election has completed.",
                "Check the other controllers' logs, their disks and the network between them."
            )
        }
        let names = silent.map { "\($0.rawValue)" }.joined(separator: ", ")
        return (
            "\(lead) It needs \(majority) of \(voters.count) voters, and these do not respond: "
                + "\(names). Partition leaders cannot be elected and topics cannot be changed.",
            "Start those nodes, or restore the network connection to them."
        )
    }
}
