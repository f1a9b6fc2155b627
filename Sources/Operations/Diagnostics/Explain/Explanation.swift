public import Health
public import Model

/// The state of one topic, partition or group, with the reasons why it is unavailable, lagging or rebalancing.
public struct Explanation: Sendable {
    public enum Subject: Hashable, Sendable, CustomStringConvertible {
        case topic(Identifier)
        case partition(TopicPartition)
        case group(Identifier)

        /// Parses a kind and a name. A partition's name is `TOPIC-NUMBER` or `TOPIC:NUMBER`. Returns nil for another
        /// kind, or for a malformed name.
        public init?(kind: String, name: String) {
            guard (1...Int(Int16.max)).contains(name.utf8.count) else { return nil }
            switch kind {
            case "topic": self = .topic(Identifier(name))
            case "group": self = .group(Identifier(name))
            case "partition":
                guard let partition = TopicPartition(parsing: name) else { return nil }
                self = .partition(partition)
            default: return nil
            }
        }

        public var description: String {
            switch self {
            case .topic(let name): "Topic \(name)"
            case .partition(let partition): "Partition \(partition)"
            case .group(let id): "Group \(id)"
            }
        }
    }

    /// The condition of the topic, partition or group. If several conditions apply, the first in this order is
    /// reported.
    public enum State: String, Sendable {
        /// Clients cannot read from or write to a partition, some of a partition's records are unreadable, or the group
        /// has no coordinator.
        case unavailable
        case rebalancing
        /// Records that existed when the observation began were still unconsumed or unreadable when it ended.
        case lagging
        /// The topic, partition or group works, but has a problem such as a missing replica.
        case degraded
        /// No problem was found, but some evidence could not be collected.
        case unverified
        case healthy
    }

    public let subject: Subject
    public let state: State
    /// The problems, with causes before their consequences.
    public let findings: [HealthFinding]
    /// Lines of text that describe the measured state of the group and of up to ten partitions.
    public let observations: [String]
    /// One sentence for each piece of evidence that could not be collected, for example because of a missing ACL.
    public let unavailableEvidence: [String]

    /// The state of the topic, partition or group and the first cause of that state, in one or two sentences.
    public var summary: String {
        if state == .unverified {
            return "\(subject) shows no problem, but some evidence is missing."
        }
        let first = findings.first { $0.severity > .note && Self.state(of: $0) == state }
        // Choose the finding that the summary names as the cause. Normally this is `first`, the finding that determined
        // `state`. If `first` is only a symptom of a problem in the cluster, use the first element of `findings` that
        // has the severity `error`.
        let cause =
            first?.isAttributedToCluster == true ? findings.first { $0.severity == .error } : first
        return "\(subject) is \(state.rawValue)." + (cause.map { " " + $0.problem } ?? "")
    }

    init(
        _ subject: Subject, findings: [HealthFinding], observations: [String],
        unavailableEvidence: [String]
    ) {
        (self.subject, self.findings, self.observations) = (subject, findings, observations)
        self.unavailableEvidence = unavailableEvidence
        let states = findings.filter { $0.severity > .note }.map(Self.state(of:))
        state =
            [.unavailable, .rebalancing, .lagging, .degraded, .unverified].first(
                where: states.contains)
            ?? (unavailableEvidence.isEmpty ? .healthy : .unverified)
    }

    private static func state(of finding: HealthFinding) -> State {
        if finding.reportsMissingHealthData { return .unverified }
        if finding.isOf(.stalledFollower) { return .lagging }
        guard let check = ProgressCheck(rawValue: finding.check) else {
            // Report `unavailable` only for an error that lists affected partitions. An error without partitions is
            // about a broker or the metadata quorum, and counts as `degraded`.
            return finding.severity == .error && !finding.partitions.isEmpty
                ? .unavailable : .degraded
        }
        return switch check {
        case .coordinatorUnavailable: .unavailable
        case .rebalancing: .rebalancing
        case .openTransaction, .slowMember, .groupLag, .noMembers, .offsetOutOfRange: .lagging
        case .followerBehind, .reassignment, .recentRebalance, .frequentRebalances,
            .offsetBeyondEnd,
            .selfAssigned, .unassignedPartitions, .laggingGroups, .unexaminedGroups:
            .degraded
        }
    }
}
