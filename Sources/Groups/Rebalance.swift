public import Model

/// A rebalance that has ended: why it began, how long it took, and whom the group waited for.
public struct Rebalance: Equatable, Sendable {
    /// Why a group shares its partitions out anew.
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

        /// For people.
        public var text: String {
            switch self {
            case .memberJoined: "a member joined"
            case .memberRejoined: "a member joined again"
            case .leaderRejoined: "the leader joined again"
            case .subscriptionChanged: "a member's subscription changed"
            case .memberReplaced: "a static member was replaced"
            case .memberLeft(let reason): "a member left" + (reason.map { ": \($0)" } ?? "")
            case .sessionExpired: "a member was silent for its session"
            case .assignmentNotFetched: "a member did not fetch its assignment"
            case .assignmentNotStored: "the assignment could not be stored"
            case .groupTooLarge: "the group is larger than group.max.size"
            case .topicsChanged: "the topics subscribed to changed"
            case .protocolChanged: "the group changed its protocol"
            case .partitionsNotRevoked: "a member did not give up its partitions in time"
            }
        }
    }

    public let cause: Cause
    /// Who caused it, as far as it was a member; empty otherwise.
    public let member: Identifier
    /// When it began.
    public let began: Timestamp
    public let took: Duration
    /// The member that the others waited for last; empty if nobody waited.
    public let waitedFor: Identifier
    /// Whether `waitedFor` never came, and was removed.
    public let hasTimedOut: Bool
    /// The generation, or the group epoch, that it led to.
    public let generation: Int32
    /// Members afterwards.
    public let members: Int
}

/// A rebalance that goes on.
struct OpenRebalance: Equatable, Sendable {
    let cause: Rebalance.Cause
    let member: Identifier
    let began: Timestamp
    let beganAt: Instant
    var waitedFor: Identifier = ""
    var hasTimedOut = false

    init(_ cause: Rebalance.Cause, _ member: Identifier, _ turn: Turn) {
        self.cause = cause
        self.member = member
        began = turn.time
        beganAt = turn.now
    }

    func ended(at now: Instant, generation: Int32, members: Int) -> Rebalance {
        Rebalance(
            cause: cause, member: member, began: began, took: now - beganAt, waitedFor: waitedFor,
            hasTimedOut: hasTimedOut, generation: generation, members: members)
    }
}

/// The rebalances that go on, of groups whose members walk to their targets by themselves. Not stored.
struct OpenRebalances: Sendable {
    private var open: [Identifier: OpenRebalance] = [:]

    func isOpen(_ group: Identifier) -> Bool { open[group] != nil }
    mutating func forget(_ group: Identifier) { open[group] = nil }

    /// A rebalance begins, unless one goes on: then a member that is removed for its silence is whom it waited for.
    mutating func opened(
        _ group: Identifier, _ cause: Rebalance.Cause, _ member: Identifier, _ turn: Turn
    ) {
        guard open[group] != nil else {
            open[group] = OpenRebalance(cause, member, turn)
            return
        }
        guard cause == .sessionExpired || cause == .partitionsNotRevoked else { return }
        open[group]?.waitedFor = member
        open[group]?.hasTimedOut = true
    }

    /// Every member has what it is to have; `last` is who got there last.
    mutating func closed(
        _ group: Identifier, generation: Int32, members: Int, _ last: Identifier, _ turn: Turn
    ) -> Rebalance? {
        guard var rebalance = open.removeValue(forKey: group) else { return nil }
        if !rebalance.hasTimedOut { rebalance.waitedFor = last }
        return rebalance.ended(at: turn.now, generation: generation, members: members)
    }
}

/// The last rebalances of a group, oldest first.
public struct RebalanceHistory: Equatable, Sendable {
    /// Rebalances kept for each group.
    public static let countMax = 32

    public private(set) var rebalances: [Rebalance] = []

    mutating func add(_ rebalance: Rebalance) {
        if rebalances.count == Self.countMax { rebalances.removeFirst() }
        rebalances.append(rebalance)
    }
}
