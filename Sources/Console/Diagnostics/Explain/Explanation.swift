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
        /// Clients cannot read or write some partition, or the group has no coordinator.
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
        let cause = findings.first { $0.severity > .note && Self.state(of: $0) == state }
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
            [.unavailable, .rebalancing, .lagging, .degraded].first(where: states.contains)
            ?? (unavailableEvidence.isEmpty ? .healthy : .unverified)
    }

    private static func state(of finding: HealthFinding) -> State {
        switch finding.check {
        case "leaderless", "leader-unreachable", "below-min-isr", "coordinator-unavailable":
            .unavailable
        case "missing-records", "corrupt-records", "remote-read":
            finding.severity == .error ? .unavailable : .degraded
        case "rebalancing": .rebalancing
        case "open-transaction", "stalled-follower", "slow-member", "group-lag", "no-members",
            "offset-out-of-range":
            .lagging
        default: .degraded
        }
    }
}

extension Duration {
    /// The duration for a message, such as `250 ms`, `12 s` or `3 h`.
    var rounded: String {
        switch max(inMilliseconds, 0) {
        case let short where short < 2_000: "\(short) ms"
        case let time where time < 120_000: "\(time / 1_000) s"
        case let time where time < 7_200_000: "\(time / 60_000) min"
        case let long: "\(long / 3_600_000) h"
        }
    }
}

/// Returns the count followed by the noun in its singular or plural form, such as `1 record`.
package func counted(_ count: some BinaryInteger, _ noun: String) -> String {
    "\(count) \(noun)\(count == 1 ? "" : "s")"
}

extension Identifier {
    /// The name, quoted as a single shell argument. Quoting prevents command injection, because clients choose group
    /// IDs and transactional IDs, and operators paste the suggested commands into a shell.
    private var shellWord: String {
        let isPlain = text.unicodeScalars.allSatisfy {
            $0.isASCII
                && ($0.properties.isAlphabetic || "0123456789._-:/@".unicodeScalars.contains($0))
        }
        if isPlain, !isEmpty { return text }
        return "'" + text.unicodeScalars.map { $0 == "'" ? #"'\''"# : String($0) }.joined() + "'"
    }

    /// Returns `--option name`. If the name starts with a dash, the form `--option=name` keeps it from being an option.
    func formattedAsShellOption(_ option: String) -> String {
        "--\(option)\(text.hasPrefix("-") ? "=" : " ")\(shellWord)"
    }

    /// The name as the last argument of a shell command, preceded by `--` if the name starts with a dash.
    var shellOperand: String { (text.hasPrefix("-") ? "-- " : "") + shellWord }
}
