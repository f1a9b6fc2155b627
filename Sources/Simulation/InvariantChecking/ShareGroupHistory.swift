public import Model

/// The per-record history of deliveries and acknowledgements in one share group. It checks the share group invariants.
///
/// A leader acquires records for a member at some time between the arrival of the request and the arrival of the
/// response. The next leader does not have to honour those acquisitions, so some invariants hold only within one
/// `LeaderTenure`.
public final class ShareGroupHistory {
    /// A partition's leader and its leader epoch.
    public struct LeaderTenure: Hashable, Sendable {
        let node: BrokerID
        let epoch: LeaderEpoch

        public init(node: BrokerID, epoch: LeaderEpoch) {
            self.node = node
            self.epoch = epoch
        }
    }

    /// A share group member's request, with the time at which the leader received it.
    public struct ObservedRequest: Hashable, Sendable {
        let member: Identifier
        let connection: UInt64
        let receivedAt: Instant
    }

    /// An acknowledgement type, with its wire protocol value.
    public enum AcknowledgementType: Int8, Sendable {
        case gap = 0
        case accept = 1
        case release = 2
        case reject = 3
        case renew = 4

        /// True if the acknowledgement is terminal, so the record must not be delivered again.
        var isTerminal: Bool {
            switch self {
            case .gap, .accept, .reject: true
            case .release, .renew: false
            }
        }
    }

    private struct Entry {
        /// The ShareFetch request that most recently acquired the record.
        var request: ObservedRequest
        /// The leader that delivered the record, or nil if leadership may have changed during the request.
        var tenure: LeaderTenure?
        var respondedAt: Instant
        var deliveries: Int16
        /// True while the member has the record acquired: until it acknowledges the record, or its share session or
        /// connection ends.
        var isHeld = true
        /// True if a member sent a terminal acknowledgement, whether or not it succeeded.
        var hasTerminalAcknowledgement = false
        /// True if a member accepted the record or reported it as a gap, whether or not that succeeded.
        var mayBeAccepted = false
        /// The time at which a member received a successful response to a terminal acknowledgement.
        var doneAt: Instant?
    }

    /// The number of deliveries per record that may go unobserved because their responses were lost.
    static let lostDeliveriesMax: Int16 = 2

    private let lockDuration: Duration
    private let deliveriesMax: Int16
    private let report: (Invariant, String) -> Void
    private var entries: [PartitionKey: [Offset: Entry]] = [:]
    private var starts: [TopicPartition: Offset] = [:]
    public private(set) var deliveryCount = 0
    /// The number of records with a confirmed terminal acknowledgement.
    public private(set) var doneCount = 0
    /// The number of records that have a dead letter at the end of the run.
    public private(set) var deadLetterCount = 0

    /// - Parameters:
    ///   - lockDuration: The duration of the acquisition lock.
    ///   - deliveriesMax: The delivery count at which a record is archived.
    public init(
        lockDuration: Duration, deliveriesMax: Int16, report: @escaping (Invariant, String) -> Void
    ) {
        self.lockDuration = lockDuration
        self.deliveriesMax = deliveriesMax
        self.report = report
    }

    // MARK: Acquisitions

    /// Checks and records the acquired records in a ShareFetch response that a member has just received.
    public func recordAcquisition(
        _ offsets: ClosedRange<Offset>, of key: PartitionKey, deliveries: Int16,
        by tenure: LeaderTenure?,
        for request: ObservedRequest, now: Instant
    ) {
        if !(1...deliveriesMax).contains(deliveries) {
            report(
                .deliveriesAreCounted,
                "\(describe(offsets.lowerBound, key)) is delivered for the \(deliveries)th time")
        }
        var offset = offsets.lowerBound
        while offset <= offsets.upperBound {
            deliveryCount += 1
            var entry = Entry(
                request: request, tenure: tenure, respondedAt: now, deliveries: deliveries)
            if let former = entries[key]?[offset] {
                checkRedelivery(offset, key, entry, after: former)
                entry.hasTerminalAcknowledgement = former.hasTerminalAcknowledgement
                entry.mayBeAccepted = former.mayBeAccepted
                entry.doneAt = former.doneAt
                // The response to an earlier acquisition may arrive after the response to a later one.
                let isEarlier =
                    tenure != nil && tenure == former.tenure && deliveries < former.deliveries
                if isEarlier { entry = former }
            }
            entries[key, default: [:]][offset] = entry
            offset = offset.next
        }
    }

    private func checkRedelivery(
        _ offset: Offset, _ key: PartitionKey, _ entry: Entry, after former: Entry
    ) {
        let topicPartition = describe(offset, key)
        if let doneAt = former.doneAt, doneAt < entry.request.receivedAt {
            report(
                .acknowledgedIsNotRedelivered,
                "\(topicPartition) is delivered to \(entry.request.member) after its final acknowledgement"
            )
        }
        guard let tenure = entry.tenure, tenure == former.tenure else { return }
        let first = min(former.request.receivedAt, entry.request.receivedAt)
        if former.isHeld, entry.respondedAt - first < lockDuration {
            report(
                .acquisitionsAreExclusive,
                "\(topicPartition) is delivered to \(entry.request.member) "
                    + "while \(former.request.member) holds its lock"
            )
        }
        let isLater = entry.request.receivedAt > former.respondedAt
        if entry.deliveries == former.deliveries || isLater && entry.deliveries < former.deliveries
        {
            report(
                .deliveriesAreCounted,
                "\(topicPartition) is delivered for the \(entry.deliveries)th time, after the "
                    + "\(former.deliveries)th")
        }
    }

    private func describe(_ offset: Offset, _ key: PartitionKey) -> String {
        "\(key)@\(offset.rawValue)"
    }

    // MARK: Acknowledgements

    /// Records that a leader received a member's acknowledgement.
    public func recordAcknowledgement(
        _ type: AcknowledgementType, of offsets: ClosedRange<Offset>, _ key: PartitionKey,
        by member: Identifier
    ) {
        change(offsets, key) { entry in
            if type.isTerminal { entry.hasTerminalAcknowledgement = true }
            if type == .accept || type == .gap { entry.mayBeAccepted = true }
            if type != .renew, entry.request.member == member { entry.isHeld = false }
        }
    }

    /// Records that a member received a successful response to its acknowledgement.
    public func confirmAcknowledgement(
        _ type: AcknowledgementType, of offsets: ClosedRange<Offset>, _ key: PartitionKey,
        now: Instant
    ) {
        guard type.isTerminal else { return }
        change(offsets, key) { entry in
            guard entry.doneAt == nil else { return }
            entry.doneAt = now
            doneCount += 1
        }
    }

    private func change(
        _ offsets: ClosedRange<Offset>, _ key: PartitionKey, _ body: (inout Entry) -> Void
    ) {
        var offset = offsets.lowerBound
        while offset <= offsets.upperBound {
            if var entry = entries[key]?[offset] {
                body(&entry)
                entries[key]?[offset] = entry
            }
            offset = offset.next
        }
    }

    /// Releases the records that a member has acquired, because a leader received a request that opens or closes its
    /// share session.
    public func sessionEnded(of member: Identifier) { free { $0.member == member } }

    public func connectionEnded(_ connection: UInt64) { free { $0.connection == connection } }

    private func free(_ isOver: (ObservedRequest) -> Bool) {
        for key in entries.keys {
            entries[key] = entries[key]?.mapValues { entry in
                var entry = entry
                if isOver(entry.request) { entry.isHeld = false }
                return entry
            }
        }
    }

    // MARK: The group

    /// Returns the share partition's start offset, as most recently reported by the group's coordinator.
    public func start(of topicPartition: TopicPartition) -> Offset {
        starts[topicPartition] ?? .zero
    }

    /// Checks and records a start offset from the coordinator. The request must have been sent after the previous
    /// response arrived.
    public func recordStartOffset(_ start: Offset, of topicPartition: TopicPartition) {
        if let former = starts[topicPartition], start < former {
            report(
                .shareStartsRise,
                "\(topicPartition) has share start offset \(start.rawValue), down from \(former.rawValue)"
            )
        }
        starts[topicPartition] = start
    }

    /// Verifies at the end of the run that each of the `written` records was accepted or is in `deadLetters`.
    package func verify(_ written: [Offset], of key: PartitionKey, deadLetters: Set<Offset>) {
        deadLetterCount += deadLetters.count
        for offset in written
        where entries[key]?[offset]?.mayBeAccepted != true && !deadLetters.contains(offset) {
            report(
                .deadLettersAreWritten,
                "\(describe(offset, key)) was archived without a dead letter")
        }
    }

    /// Verifies at the end of the run that the start offset skipped none of the `written` records.
    public func verify(_ written: [Offset], of topicPartition: TopicPartition, _ key: PartitionKey)
    {
        let end = start(of: topicPartition)
        for offset in written where offset < end {
            let entry = entries[key]?[offset]
            let deliveries = entry?.deliveries ?? 0
            if entry?.hasTerminalAcknowledgement == true
                || deliveries + Self.lostDeliveriesMax >= deliveriesMax
            {
                continue
            }
            report(
                .shareStartSkipsNoRecord,
                "\(topicPartition)@\(offset.rawValue) was skipped after \(deliveries) deliveries, but no "
                    + "member accepted or rejected it")
        }
    }
}
