public import Model

/// What leaders lent to the members of one share group, and what these said of it, record by record: the rules of share
/// groups are judged here.
///
/// A leader lends between the arrival of a question and that of its answer. What it lent need not be held on to by the
/// next leader, so some rules hold within one `Reign` only.
public final class ShareBook {
    /// One leadership of a partition.
    public struct Reign: Hashable, Sendable {
        let node: BrokerID
        let epoch: LeaderEpoch

        public init(node: BrokerID, epoch: LeaderEpoch) {
            self.node = node
            self.epoch = epoch
        }
    }

    /// What a member has asked of a leader, which heard it then.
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

    /// What is to become of a record, with the numbers of the wire.
    public enum Word: Int8, Sendable {
        case gap = 0
        case accept = 1
        case release = 2
        case reject = 3
        case renew = 4

        /// Nobody is to have the record again.
        var isLast: Bool {
            switch self {
            case .gap, .accept, .reject: true
            case .release, .renew: false
            }
        }
    }

    private struct Entry {
        /// With which it was lent the last time.
        var question: Question
        /// Nil: the leadership may have changed meanwhile.
        var reign: Reign?
        var answeredAt: Instant
        var deliveries: Int16
        /// Neither has its member given it back, nor has the leader missed the member.
        var isHeld = true
        /// Somebody has said a last word, whether it counted or not.
        var isSpokenFor = false
        /// When somebody was told that a last word counts.
        var doneAt: Instant?
    }

    /// Deliveries of which nobody heard may lie between those that are known: answers were lost.
    static let lostDeliveriesMax: Int16 = 2

    private let lock: Duration
    private let deliveriesMax: Int16
    private let report: (Rule, String) -> Void
    private var entries: [PartitionKey: [Offset: Entry]] = [:]
    private var starts: [TopicPartition: Offset] = [:]
    public private(set) var deliveryCount = 0
    /// Records of which somebody was told that they are done with.
    public private(set) var doneCount = 0

    /// - Parameters:
    ///   - lock: how long a member has records for itself.
    ///   - deliveriesMax: after so many a record is given up.
    public init(lock: Duration, deliveriesMax: Int16, report: @escaping (Rule, String) -> Void) {
        self.lock = lock
        self.deliveriesMax = deliveriesMax
        self.report = report
    }

    // MARK: Loans

    /// A member was lent records with the answer that it has just heard.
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
                // The answer of an earlier loan may come later.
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
                "\(place) is given to \(entry.question.member), and was done with before")
        }
        guard let reign = entry.reign, reign == former.reign else { return }
        let first = min(former.question.heardAt, entry.question.heardAt)
        if former.isHeld, entry.answeredAt - first < lock {
            report(
                .loansHaveOneHolder,
                "\(place) is given to \(entry.question.member), and \(former.question.member) has it"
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

    // MARK: Words

    /// A leader has heard what a member says of records.
    public func said(
        _ word: Word, of offsets: ClosedRange<Offset>, _ key: PartitionKey, by member: Identifier
    ) {
        change(offsets, key) { entry in
            if word.isLast { entry.isSpokenFor = true }
            if word != .renew, entry.question.member == member { entry.isHeld = false }
        }
    }

    /// A member has heard that this counts.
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

    /// A leader has heard that a member begins anew, or goes.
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

    /// Below it nothing is left to be delivered, as the group's coordinator has told last.
    public func start(of place: TopicPartition) -> Offset { starts[place] ?? .zero }

    /// The coordinator was asked after it had told the start before.
    public func told(_ start: Offset, of place: TopicPartition) {
        if let former = starts[place], start < former {
            report(
                .shareStartsRise,
                "\(place) begins at \(start.rawValue) for the group, after \(former.rawValue)")
        }
        starts[place] = start
    }

    /// Compares with what was written, after all was done with.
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
                "\(place)@\(offset.rawValue) is over after \(deliveries) deliveries, and nobody "
                    + "has accepted or rejected it")
        }
    }
}
