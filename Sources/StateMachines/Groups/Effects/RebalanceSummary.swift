public import Model

/// A summary of a completed rebalance: its cause, its duration, and the member that the group waited for.
public struct RebalanceSummary: Equatable, Sendable {
    /// The event that triggered a rebalance.
    public enum Cause: Equatable, Sendable {
        case memberJoined
        case memberRejoined
        case leaderRejoined
        case subscriptionChanged
        case memberReplaced
        case memberLeft(reason: String?)
        case sessionExpired
        case assignmentNotFetched
        case assignmentNotStored
        case groupTooLarge
        case topicsChanged
        case protocolChanged
        case partitionsNotRevoked
        case warmupFinished

        /// A human-readable description of the cause.
        public var text: String {
            switch self {
            case .memberJoined: "a member joined"
            case .memberRejoined: "a member rejoined"
            case .leaderRejoined: "the group leader rejoined"
            case .subscriptionChanged: "a member's subscription changed"
            case .memberReplaced: "a static member was replaced"
            case .memberLeft(let reason): "a member left" + (reason.map { ": \($0)" } ?? "")
            case .sessionExpired: "a member's session timed out"
            case .assignmentNotFetched: "a member did not fetch its assignment"
            case .assignmentNotStored: "the assignment could not be stored"
            case .groupTooLarge: "the group is larger than group.max.size"
            case .topicsChanged: "the subscribed topics changed"
            case .protocolChanged: "the group changed its protocol"
            case .partitionsNotRevoked: "a member did not revoke its partitions in time"
            case .warmupFinished: "a warm-up task finished"
            }
        }
    }

    public let cause: Cause
    /// The ID of the member that triggered the rebalance, or empty if no member did.
    public let member: Identifier
    /// The wall-clock time at which the rebalance started.
    public let startTime: Timestamp
    public let duration: Duration
    /// The ID of the last member that the group waited for, or empty if the group did not wait.
    public let waitedFor: Identifier
    /// True if the member in `waitedFor` timed out and was removed.
    public let hasTimedOut: Bool
    /// The resulting generation or group epoch.
    public let generation: Int32
    /// The number of members after the rebalance.
    public let members: Int
}

/// The state of a rebalance that has not completed yet, for diagnostic tools.
public struct RebalanceProgress: Equatable, Sendable {
    public let cause: RebalanceSummary.Cause
    /// The ID of the member that triggered the rebalance, or empty if no member did.
    public let member: Identifier
    public let start: Instant
    /// The end of the current phase of a classic group's rebalance.
    public internal(set) var deadline: Instant?
    /// The members of a classic group that have not rejoined, or its leader if the assignment is missing.
    public internal(set) var awaitedMembers: [Identifier] = []
}

/// A rebalance in progress.
struct OngoingRebalance: Equatable, Sendable {
    let cause: RebalanceSummary.Cause
    let member: Identifier
    let startTime: Timestamp
    let startInstant: Instant
    var waitedFor: Identifier = ""
    var hasTimedOut = false

    init(_ cause: RebalanceSummary.Cause, _ member: Identifier, _ context: GroupEventContext) {
        self.cause = cause
        self.member = member
        startTime = context.time
        startInstant = context.now
    }

    var progress: RebalanceProgress {
        RebalanceProgress(cause: cause, member: member, start: startInstant)
    }

    func ended(at now: Instant, generation: Int32, members: Int) -> RebalanceSummary {
        RebalanceSummary(
            cause: cause, member: member, startTime: startTime, duration: now - startInstant,
            waitedFor: waitedFor,
            hasTimedOut: hasTimedOut, generation: generation, members: members)
    }
}

/// Tracks the rebalances in progress for groups whose members reconcile independently (KIP-848). This state is not
/// persisted.
struct OngoingRebalances: Sendable {
    private var open: [Identifier: OngoingRebalance] = [:]

    func isOpen(_ group: Identifier) -> Bool { open[group] != nil }
    func progress(of group: Identifier) -> RebalanceProgress? { open[group]?.progress }
    mutating func remove(_ group: Identifier) { open[group] = nil }

    /// Starts tracking a group's rebalance. If one is already in progress and the cause is a timeout, `member` is noted
    /// as the member that the group waited for.
    mutating func rebalanceStarted(
        _ group: Identifier, _ cause: RebalanceSummary.Cause, _ member: Identifier,
        _ context: GroupEventContext
    ) {
        guard open[group] != nil else {
            open[group] = OngoingRebalance(cause, member, context)
            return
        }
        guard cause == .sessionExpired || cause == .partitionsNotRevoked else { return }
        open[group]?.waitedFor = member
        open[group]?.hasTimedOut = true
    }

    /// Ends a group's rebalance and returns its summary. `last` is the last member to reach its target assignment.
    mutating func completeRebalance(
        _ group: Identifier, generation: Int32, members: Int, _ last: Identifier,
        _ context: GroupEventContext
    ) -> RebalanceSummary? {
        guard var rebalance = open.removeValue(forKey: group) else { return nil }
        if !rebalance.hasTimedOut { rebalance.waitedFor = last }
        return rebalance.ended(at: context.now, generation: generation, members: members)
    }
}

/// The most recent rebalances of a group, oldest first.
public struct RebalanceHistory: Equatable, Sendable {
    /// The maximum number of rebalances kept per group.
    public static let countMax = 32

    public private(set) var rebalances: [RebalanceSummary] = []

    mutating func add(_ rebalance: RebalanceSummary) {
        if rebalances.count == Self.countMax { rebalances.removeFirst() }
        rebalances.append(rebalance)
    }
}
