internal import InternalRecords
internal import Model

/// The context in which the group coordinator handles one request or timer event. It provides the time and settings,
/// and collects effects and timers.
struct GroupEventContext {
    let now: Instant
    /// The wall-clock time, used for timestamps that are stored or displayed.
    let time: Timestamp
    let settings: GroupSettings
    var random: PRNG
    private(set) var effects: [GroupEffect] = []
    private(set) var timers: [(due: Instant, subject: GroupTimer)] = []
    /// The classic groups that the event has created, or whose phase it has changed.
    var changedClassicGroups: [Identifier] = []

    mutating func reply(_ ticket: RequestTicket, _ reply: GroupReply) {
        effects.append(.reply(ticket, reply))
    }

    /// Sends the response once `records` are committed, or immediately if there are none.
    mutating func reply(
        _ ticket: RequestTicket, _ response: GroupReply, afterWriting records: [GroupRecord]
    ) {
        if records.isEmpty {
            reply(ticket, response)
        } else {
            write(records, then: .reply(ticket, response))
        }
    }

    /// True if handling the current event has produced records that the group coordinator has not replayed yet.
    private(set) var hasWritten = false

    mutating func write(
        _ records: [GroupRecord], by producer: TransactionalOffsetProducer? = nil,
        then: GroupWriteCompletion = .nothing
    ) {
        hasWritten = true
        effects.append(.write(records, by: producer, then: then))
    }

    mutating func computeTarget(_ group: Identifier) {
        effects.append(.computeTarget(group: group))
    }

    mutating func changeShareState(_ task: ShareStateTask) {
        effects.append(.changeShareState(task))
    }

    mutating func resolve(_ group: Identifier) { effects.append(.resolve(group: group)) }

    mutating func report(_ group: Identifier, _ rebalance: RebalanceSummary) {
        effects.append(.rebalanced(group: group, rebalance))
    }

    mutating func report(_ group: Identifier, _ warmup: SlowWarmup) {
        effects.append(.warmupIsSlow(group: group, warmup))
    }

    /// Schedules a group timer to fire at `due`.
    mutating func setTimer(_ subject: GroupTimer, at due: Instant) { timers.append((due, subject)) }

    /// Generates a member ID for a consumer group, which is a random UUID without a prefix.
    mutating func generateMemberID() -> Identifier {
        Identifier(UUID.random { random.next() }.description)
    }

    /// Generates a unique member ID from a human-readable prefix and a random UUID.
    ///
    /// The prefix is truncated if necessary, so that the id fits in a protocol string.
    mutating func generateMemberID(prefix: Identifier) -> Identifier {
        let suffix = "-" + UUID.random { random.next() }.hexText
        return Identifier(
            prefix.text.truncated(toBytes: Int(Int16.max) - suffix.utf8.count) + suffix)
    }
}

/// A timer of the coordinator shard. Timers are never cancelled, so each handler checks the current deadline when one
/// fires.
enum GroupTimer: Hashable, Sendable {
    /// The timeout for a classic group's join phase.
    case join(group: Identifier)
    /// The timeout for a classic group's members to send SyncGroup.
    case sync(group: Identifier)
    /// The session timeout of a classic group member.
    case session(group: Identifier, member: Identifier)
    /// The timeout for a pending member to rejoin with its assigned ID (KIP-394).
    case pending(group: Identifier, member: Identifier)
    /// The session timeout of a consumer group member.
    case consumerSession(group: Identifier, member: Identifier)
    /// The rebalance timeout of a consumer group member that must revoke partitions, sync or rejoin.
    case consumerRebalanceTimeout(group: Identifier, member: Identifier)
    /// The end of a consumer group's assignment interval.
    case consumerTarget(group: Identifier)
    /// The session timeout of a share group member.
    case shareSession(group: Identifier, member: Identifier)
    /// The end of a share group's assignment interval.
    case shareTarget(group: Identifier)
    /// The session timeout of a streams group member.
    case streamsSession(group: Identifier, member: Identifier)
    /// The rebalance timeout of a streams group member that must revoke tasks.
    case streamsRebalanceTimeout(group: Identifier, member: Identifier)
    /// The end of a streams group's assignment interval or initial rebalance delay.
    case streamsTarget(group: Identifier)
    /// The periodic refresh of regex subscriptions.
    case patterns
    /// The periodic check for expired offsets.
    case expiry
    /// The backoff after the coordinator has failed to save the committed offsets of a deleted topic, or to restore
    /// these offsets after the topic was undeleted.
    case retainedOffsets
}

extension UUID {
    /// The UUID in the format of Java's `UUID.toString()`: 36 characters, grouped 8-4-4-4-12.
    var hexText: String {
        let digits = [high, low].map { (half: UInt64) -> String in
            let digits = String(half, radix: 16)
            return String(repeating: "0", count: 16 - digits.count) + digits
        }.joined()
        var text = ""
        for (index, digit) in digits.enumerated() {
            if [8, 12, 16, 20].contains(index) { text.append("-") }
            text.append(digit)
        }
        return text
    }
}
