public import Model

/// The per-record history of deliveries and acknowledgements in one share group. It checks the share group invariants.
///
/// A leader acquires records for a member at some time between the arrival of the request and the arrival of the
/// response. The next leader does not have to honour those acquisitions, so some invariants hold only within one
/// `Reign`.
public final class ShareBook {
    /// A partition's leader and its leader epoch.
    public struct Reign: Hashable, Sendable {
        let node: BrokerID
        let epoch: LeaderEpoch

        public init(node: BrokerID, epoch: LeaderEpoch) {
            self.node = node
            self.epoch = epoch
        }
    }

    /// A member's request, with the time at which the leader received it.
    public struct Question: Hashable, Sendable {
        let member: Identifier
        let connection: UInt64
        let heardAt: Instant

        public init(member: Identifier, connection: UInt64, heardAt: Instant) {
            self.member = member
            self.connection = connection
            self.heardAt = heardAt
        }
    }

    /// An acknowledgement type, with its wire protocol value.
    public enum Word: Int8, Sendable {
        case gap = 0
        case accept = 1
        case release = 2
        case reject = 3
        case renew = 4

        /// True if the acknowledgement is terminal, so the record must not be delivered again.
        var isLast: Bool {
            switch self {
            case .gap, .accept, .reject: true
            case .release, .renew: false
            }
        }
    }

    private struct Entry {
        /// The request that most recently acquired the record.
        var question: Question
        /// The leader that delivered the record, or nil if leadership may have changed during the request.
        var reign: Reign?
        var answeredAt: Instant
        var deliveries: Int16
        /// True until the member acknowledges the record or its session or connection ends.
        var isHeld = true
        /// True if a member sent a terminal acknowledgement, whether or not it succeeded.
        var isSpokenFor = false
        /// The time at which a member received a successful response to a terminal acknowledgement.
        var doneAt: Instant?
    }

    /// The number of deliveries per record that may go unobserved because their responses were lost.
    static let lostDeliveriesMax: Int16 = 2

    private let lock: Duration
    private let deliveriesMax: Int16
    private let report: (Rule, String) -> Void
    private var entries: [PartitionKey: [Offset: Entry]] = [:]
    private var starts: [TopicPartition: Offset] = [:]
    public private(set) var deliveryCount = 0
    /// The number of records with a confirmed terminal acknowledgement.
    public private(set) var doneCount = 0

    /// - Parameters:
    ///   - lock: The duration of the acquisition lock.
    ///   - deliveriesMax: The delivery count at which a record is archived.
    public init(lock: Duration, deliveriesMax: Int16, report: @escaping (Rule, String) -> Void) {
        self.lock = lock
        self.deliveriesMax = deliveriesMax
        self.report = report
    }

    // MARK: Acquisitions

    /// Checks and records the acquired records in a ShareFetch response that a member has just received.
    public func lent(
        _ offsets: ClosedRange<Offset>, of key: PartitionKey, deliveries: Int16, by reign: Reign?,
        for question: Question, now: Instant
    ) {
        if !(1...deliveriesMax).contains(deliveries) {
            report(
                .deliveriesAreCounted,
                "\(words(offsets.lowerBound, key)) is delivered for the \(deliveries)th time")
        }
        var offset = offsets.lowerBound
        while offset <= offsets.upperBound {
            deliveryCount += 1
            var entry = Entry(
                question: question, reign: reign, answeredAt: now, deliveries: deliveries)
            if let former = entries[key]?[offset] {
                judge(offset, key, entry, after: former)
                entry.isSpokenFor = former.isSpokenFor
                entry.doneAt = former.doneAt
                // The response to an earlier acquisition may arrive after the response to a later one.
                let isEarlier =
                    reign != nil && reign == former.reign && deliveries < former.deliveries
                if isEarlier { entry = former }
            }
            entries[key, default: [:]][offset] = entry
            offset = offset.next
        }
    }

    private func judge(
        _ offset: Offset, _ key: PartitionKey, _ entry: Entry, after former: Entry
    ) {
        let place = words(offset, key)
        if let doneAt = former.doneAt, doneAt < entry.question.heardAt {
            report(
                .doneIsDone,
                "\(place) is delivered to \(entry.question.member) after its final acknowledgement")
        }
        guard let reign = entry.reign, reign == former.reign else { return }
        let first = min(former.question.heardAt, entry.question.heardAt)
        if former.isHeld, entry.answeredAt - first < lock {
            report(
                .loansHaveOneHolder,
                "\(place) is delivered to \(entry.question.member) "
                    + "while \(former.question.member) holds its lock"
            )
        }
        let isLater = entry.question.heardAt > former.answeredAt
        if entry.deliveries == former.deliveries || isLater && entry.deliveries < former.deliveries
        {
            report(
                .deliveriesAreCounted,
                "\(place) is delivered for the \(entry.deliveries)th time, after the "
                    + "\(former.deliveries)th")
        }
    }

    private func words(_ offset: Offset, _ key: PartitionKey) -> String {
        "\(key)@\(offset.rawValue)"
    }

    // MARK: Acknowledgements

    /// Records that a leader received a member's acknowledgement.
    public func said(
        _ word: Word, of offsets: ClosedRange<Offset>, _ key: PartitionKey, by member: Identifier
    ) {
        change(offsets, key) { entry in
            if word.isLast { entry.isSpokenFor = true }
            if word != .renew, entry.question.member == member { entry.isHeld = false }
        }
    }

    /// Records that a member received a successful response to its acknowledgement.
    public func counted(
        _ word: Word, of offsets: ClosedRange<Offset>, _ key: PartitionKey, now: Instant
    ) {
        guard word.isLast else { return }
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

    /// Releases a member's records, because a leader received a request that opens or closes its share session.
    public func sessionEnded(of member: Identifier) { free { $0.member == member } }

    public func connectionEnded(_ connection: UInt64) { free { $0.connection == connection } }

    private func free(_ isOver: (Question) -> Bool) {
        for key in entries.keys {
            entries[key] = entries[key]?.mapValues { entry in
                var entry = entry
                if isOver(entry.question) { entry.isHeld = false }
                return entry
            }
        }
    }

    // MARK: The group

    /// Returns the share partition's start offset, as most recently reported by the group's coordinator.
    public func start(of place: TopicPartition) -> Offset { starts[place] ?? .zero }

    /// Checks and records a start offset from the coordinator. The request must have been sent after the previous
    /// response arrived.
    public func told(_ start: Offset, of place: TopicPartition) {
        if let former = starts[place], start < former {
            report(
                .shareStartsRise,
                "\(place) has share start offset \(start.rawValue), down from \(former.rawValue)")
        }
        starts[place] = start
    }

    /// Verifies at the end of the run that the start offset skipped none of the `written` records.
    public func judge(_ written: [Offset], of place: TopicPartition, _ key: PartitionKey) {
        let end = start(of: place)
        for offset in written where offset < end {
            let entry = entries[key]?[offset]
            let deliveries = entry?.deliveries ?? 0
            if entry?.isSpokenFor == true || deliveries + Self.lostDeliveriesMax >= deliveriesMax {
                continue
            }
            report(
                .nothingIsPassedOver,
                "\(place)@\(offset.rawValue) was skipped after \(deliveries) deliveries, but no "
                + "member accepted or rejected it")
        }
    }
}
