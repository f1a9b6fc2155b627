import Model

/// The state of a controller that started with an empty metadata log and has not caught up with a leader yet.
///
/// The controller cannot distinguish a new cluster from a lost disk. It therefore collects the log positions that the
/// other nodes send in their Vote and Fetch requests, and supports only an election that keeps the longest log.
struct NewVoterState: Equatable, Sendable {
    /// The log position in the most recent request of one node.
    struct Report: Equatable, Sendable {
        let node: BrokerID
        var position: OffsetAndEpoch
    }

    /// The progress of the wait for the other nodes. The phases follow each other in this order.
    enum Phase: Equatable, Sendable {
        case waitingForVoters
        /// All voters have reported. Running brokers have until the given time to report too.
        case waitingForBrokers(until: Instant)
        case complete
    }

    let startedAt: Instant
    var phase = Phase.waitingForVoters
    /// The reports of voters and observers, in the order in which the nodes first reported.
    private(set) var reports: [Report] = []
    /// The highest term in which this node may have voted before it lost its disk. It is the highest term in the first
    /// report of any voter, because a candidate persists its term before it requests votes.
    private(set) var lastForgottenTerm = Term.zero

    init(startedAt: Instant) { self.startedAt = startedAt }

    /// The report with the most up-to-date log (Raft §5.4.1).
    var longest: Report? { reports.max { $0.position < $1.position } }

    func hasReport(from node: BrokerID) -> Bool { reports.contains { $0.node == node } }

    /// Records a node's log position. The report of an observer is dropped if `observersMax` nodes have reported.
    mutating func record(_ report: Report, term: Term, isVoter: Bool, observersMax: Int) {
        if let index = reports.firstIndex(where: { $0.node == report.node }) {
            reports[index].position = report.position
        } else if isVoter || reports.count < observersMax {
            reports.append(report)
            if isVoter { lastForgottenTerm = max(lastForgottenTerm, term) }
        }
    }
}
