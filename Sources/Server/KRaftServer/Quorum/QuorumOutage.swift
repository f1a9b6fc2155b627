internal import Health
internal import Model
internal import Raft

/// Tracks a period in which this node has no working quorum leader, in order to limit repeated log messages.
///
/// A voter without a majority starts a pre-vote about twice a second, indefinitely. The node logs each kind of
/// transition once per outage, and a diagnosis at a fixed interval.
struct QuorumOutage {
    /// The likely cause of an outage, and what an operator should do.
    typealias Diagnosis = (cause: String, remedies: [Remedy])

    /// How long an election may take before the node reports the quorum as unavailable.
    static let reportDelay = Duration.seconds(3)
    /// The interval at which the node logs again that the quorum is still unavailable.
    static let reportInterval = Duration.seconds(30)

    let since: Instant
    /// True once the node has logged `quorumUnavailable`.
    var isReported = false
    /// The voters that have responded since the outage began or was last reported.
    var responding: Set<BrokerID> = []
    /// The voters that have fetched with an empty log during the outage, although this node has a log.
    var wipedVoters: Set<BrokerID> = []
    /// The address of a controller that has supported no usable version of a Raft request since the last report.
    var outdatedController: String?
    private var logged: [String] = []

    init(since: Instant) { self.since = since }

    /// Returns true the first time that `transition` occurs in this outage.
    mutating func shouldLog(_ transition: String) -> Bool {
        guard !logged.contains(transition) else { return false }
        logged.append(transition)
        return true
    }

    /// The diagnosis for `outdatedController`, or nil if there is no such controller.
    var versionDiagnosis: Diagnosis? {
        outdatedController.map {
            (
                "Controller \($0) runs Kafka 3, and Martlet cannot join a quorum of Kafka 3.",
                Remedy.forKafka3Cluster
            )
        }
    }

    /// Returns the likely cause of the outage and what an operator should do.
    func diagnosis(voters: [BrokerID], own: BrokerID) -> Diagnosis {
        let silent = voters.filter { $0 != own && !responding.contains($0) }.sorted()
        let majority = voters.count / 2 + 1
        let lead = "The controller quorum has no leader that this node can reach."
        guard !voters.isEmpty else {
            return (
                "\(lead) This node has not discovered the voters yet.",
                [.discoverControllers, .recoverQuorum]
            )
        }
        // If this node is the only voter, do not suggest a disaster recovery of the quorum. That procedure reduces the
        // quorum to a single voter, so it would not help here.
        guard voters != [own] else {
            return (
                "\(lead) This node is the only voter, and has not yet stored the result of its election.",
                [.checkSlowDisk]
            )
        }
        // Suggest a quorum recovery only if a voter has lost its disk. Unresponsive voters and a slow election are no
        // evidence that metadata is lost (docs/design/health.md).
        let recovery: [Remedy] = wipedVoters.isEmpty ? [] : [.recoverQuorum]
        guard voters.count - silent.count < majority else {
            return (
                "\(lead) A majority of the voters responds, but no election has completed.",
                [.examineElection] + recovery
            )
        }
        let names = silent.map { "\($0.rawValue)" }.joined(separator: ", ")
        return (
            "\(lead) It needs \(majority) of \(voters.count) voters, and these do not respond: "
                + "\(names). Partition leaders cannot be elected and topics cannot be changed.",
            [.startControllers(silent)] + recovery
        )
    }
}

// MARK: - Controllers that started without metadata

extension QuorumOutage {
    /// The cause and the remedy for a controller that has partition logs but no metadata log.
    static let lostMetadataDiagnosis: Diagnosis = (
        cause:
            "This controller has partition logs but no metadata log, so its metadata was lost. It "
            + "does not vote until it has fetched the metadata from a leader, and no leader is known.",
        remedies: [.startControllers([]), .recoverFromNewestMetadata, .electWithoutMetadata]
    )

    /// Returns the cause and the remedy for a new voter that supports no candidate.
    static func diagnosis(of wait: Raft.NewVoterWait) -> Diagnosis {
        let lead = "This controller started with an empty metadata log"
        switch wait {
        case .voters(let voters):
            let names = voters.map { "voter \($0.rawValue)" }.joined(separator: " and ")
            return (
                "\(lead), and is waiting for \(names). It votes only after every voter has reported its "
                    + "log, because a missing voter may have the metadata of an existing cluster.",
                [.startVoters(voters), .recoverFromNewestMetadata, .electWithoutMetadata]
            )
        case .longerLog(let node, let position):
            return (
                "\(lead). Node \(node.rawValue) has newer metadata than every voter (offset "
                    + "\(position.offset.rawValue), epoch \(position.epoch.rawValue)), so an election "
                    + "would lose metadata.",
                [.startControllers([]), .recoverFromNewestMetadata, .electWithoutMetadata]
            )
        }
    }
}
