internal import Model
internal import Telemetry

struct TimelineEvent: Sendable {
    enum Kind: String, Sendable {
        case controller, broker, election, isr, reassignment, topic, rebalance
    }

    enum Severity: String, Sendable { case info, warning, error }

    static let listedMax = 20

    var id: String
    var time: Timestamp
    let kind: Kind
    let severity: Severity
    /// The text that describes what happened. For a partition event, `summary` prefixes this text with the partition's
    /// name or with the number of partitions.
    let action: String
    let cause: String
    var broker: BrokerID?
    var group: Identifier?
    var partitionCount = 0
    var partitions:
        [(
            partition: TopicPartition, before: ClusterChange.PartitionState,
            after: ClusterChange.PartitionState
        )] = []

    var summary: String {
        switch partitionCount {
        case 0: action
        case 1: "Partition \(partitions[0].partition) \(action)"
        default: "\(partitionCount) partitions \(action)"
        }
    }

    init(
        _ kind: Kind, _ severity: Severity, _ action: String, cause: String, broker: BrokerID? = nil
    ) {
        (id, time) = ("", .none)
        (self.kind, self.severity, self.action) = (kind, severity, action)
        (self.cause, self.broker) = (cause, broker)
    }
}

extension TimelineEvent {
    init(_ event: ClusterChange.BrokerEvent, of broker: BrokerID) {
        let (severity, action, cause): (Severity, String, String) =
            switch event {
            case .registered: (.info, "registered", "The broker's process started.")
            case .unfenced:
                (.info, "is up", "The broker caught up with the metadata log and sends heartbeats.")
            case .fenced:
                (
                    .error, "is down",
                    "The controller fenced the broker, because its heartbeats stopped."
                )
            case .shutdownStarted:
                (.warning, "is shutting down", "The broker requested a controlled shutdown.")
            case .shutdownCompleted:
                (.warning, "stopped", "The broker completed its controlled shutdown.")
            case .logDirectoryFailed:
                (.error, "lost a log directory", "The broker reported an I/O error.")
            case .unregistered:
                (.warning, "was unregistered", "An administrator removed the broker.")
            }
        self.init(
            .broker, severity, "Broker \(broker.rawValue) \(action)", cause: cause, broker: broker)
    }

    /// Describes a transition of partitions, and infers its cause from the state of the brokers involved. Returns nil
    /// if only the order of the ISR changed.
    init?(_ transition: ClusterChange.Transition, in change: ClusterChange) {
        let (before, after) = (transition.before, transition.after)
        let removed = before.isr.filter { !after.isr.contains($0) }
        if before.replicas != after.replicas || before.isReassigning != after.isReassigning {
            self.init(reassigning: transition)
        } else if before.leader != after.leader {
            self.init(electing: transition, in: change)
        } else if let broker = removed.first(where: { change.inactiveBrokers[$0] != nil })
            ?? removed.first
        {
            self.init(
                .isr, .warning, "removed broker \(broker.rawValue) from the ISR",
                cause: Self.outageDescription(of: broker, in: change)
                    ?? "The follower did not catch up within replica.lag.time.max.ms, or it restarted.",
                broker: broker)
        } else if let broker = after.isr.first(where: { !before.isr.contains($0) }) {
            self.init(
                .isr, .info, "added broker \(broker.rawValue) to the ISR",
                cause: "The follower caught up with the leader.", broker: broker)
        } else {
            return nil
        }
    }

    private init(reassigning transition: ClusterChange.Transition) {
        if transition.after.isReassigning {
            self.init(
                .reassignment, .info, "started a reassignment",
                cause: "An administrator or the balancer requested other replicas.")
        } else {
            self.init(
                .reassignment, .info, "changed replicas",
                cause: transition.before.isReassigning
                    ? "The reassignment completed or was cancelled."
                    : "An administrator or the balancer requested other replicas.")
        }
    }

    private init(electing transition: ClusterChange.Transition, in change: ClusterChange) {
        let (before, after) = (transition.before, transition.after)
        let (old, new) = (before.leader, after.leader)
        let departure =
            Self.outageDescription(of: old, in: change)
            ?? "The replica on broker \(old.rawValue) became unavailable."
        if new == .none {
            self.init(
                .election, .error, "lost the leader",
                cause: departure + " No other replica is eligible.", broker: old)
        } else if old == .none {
            self.init(
                .election, .info, "elected broker \(new.rawValue)",
                cause: "A replica of the offline partition became available.", broker: new)
        } else if !before.isr.contains(new) {
            self.init(
                .election, .warning, "elected a leader from outside the ISR", cause: departure,
                broker: old)
        } else if change.inactiveBrokers[old] != nil || !after.isr.contains(old) {
            self.init(
                .election, .warning, "elected a new leader in place of broker \(old.rawValue)",
                cause: departure, broker: old)
        } else {
            self.init(
                .election, .info, "moved leadership to broker \(new.rawValue)",
                cause: new == after.replicas.first
                    ? "Preferred leader election: the first replica is in the ISR."
                    : "The controller elected another in-sync replica.", broker: new)
        }
    }

    /// Returns a sentence about the outage of a broker, or nil if the broker is running normally.
    private static func outageDescription(of broker: BrokerID, in change: ClusterChange) -> String?
    {
        let events = change.brokerEvents.filter { $0.broker == broker }.map(\.event)
        let name = "Broker \(broker.rawValue)"
        if events.contains(.registered) { return "\(name) restarted." }
        if events.contains(.logDirectoryFailed) { return "\(name) lost a log directory." }
        return switch change.inactiveBrokers[broker] {
        case .fenced: "\(name) was fenced, because its heartbeats stopped."
        case .shuttingDown: "\(name) is shutting down."
        case nil: nil
        }
    }
}
