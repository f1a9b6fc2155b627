public import Model

/// The history of the records produced to and consumed from one topic. It checks the client-visible invariants.
public final class History {
    /// The value of a workload record: its producer, its partition and its index among that producer's records there.
    public struct Value: Hashable, Sendable, CustomStringConvertible {
        public let producer: Int
        public let partition: Int32
        public let index: Int

        public var description: String { "\(producer)/\(partition)/\(index)" }

        public init(producer: Int, partition: Int32, index: Int) {
            self.producer = producer
            self.partition = partition
            self.index = index
        }

        /// Parses the format that `description` produces.
        public init?(_ text: String) {
            var bytes = text.utf8.makeIterator()
            guard let producer = Self.number(&bytes, upTo: UInt8(ascii: "/")),
                let partition = Self.number(&bytes, upTo: UInt8(ascii: "/")),
                let index = Self.number(&bytes, upTo: nil)
            else { return nil }
            self.init(producer: producer, partition: Int32(clamping: partition), index: index)
        }

        /// Parses a decimal number directly from the bytes. This is a hot path, because every record is read several
        /// times.
        private static func number(
            _ bytes: inout String.UTF8View.Iterator, upTo end: UInt8?
        ) -> Int? {
            var number: Int?
            while let byte = bytes.next() {
                if byte == end { return number }
                let digit = Int(byte) - Int(UInt8(ascii: "0"))
                guard (0...9).contains(digit), number ?? 0 < Int.max / 100 else { return nil }
                number = (number ?? 0) * 10 + digit
            }
            return end == nil ? number : nil
        }
    }

    private struct Slot: Hashable {
        let place: TopicPartition
        let offset: Offset
    }

    /// True if the topic does not fsync before it acknowledges, so a power loss may lose acknowledged or consumed
    /// records.
    public let isVolatile: Bool
    /// For a compacted topic, the number of keys per producer and partition. Only the latest record of each key must be
    /// retained. Every fifth record has a unique key instead, so that some records are never compacted away.
    public let keyCount: Int?
    /// True if records at the start of a partition may have been deleted.
    public let losesOld: Bool
    private let report: (Rule, String) -> Void
    private var kinds: [Int: ProducerKind] = [:]
    private var sent: Set<Value> = []
    /// The records that must not be lost, in acknowledgement order.
    private var promised: [(slot: Slot, value: Value)] = []
    private var promises: [Slot: Value] = [:]
    private var lastPromised: [TopicPartition: Offset] = [:]
    private var reads: [Slot: String] = [:]
    private var lastRead: [TopicPartition: Offset] = [:]
    private(set) var acknowledgedTotal = 0
    public private(set) var failedCount = 0
    /// The time of the most recent acknowledgement.
    public private(set) var lastAcknowledgement = Instant.zero
    private var lastAcknowledgements: [TopicPartition: Instant] = [:]
    /// The longest time between two acknowledgements of the same partition.
    public private(set) var longestGap = Duration.zero

    public init(
        isVolatile: Bool = false, keyCount: Int? = nil, losesOld: Bool = false,
        report: @escaping (Rule, String) -> Void
    ) {
        self.losesOld = losesOld
        self.isVolatile = isVolatile
        self.keyCount = keyCount
        self.report = report
    }

    public var sentCount: Int { sent.count }
    public var acknowledgedCount: Int { acknowledgedTotal }
    public var readCount: Int { reads.count }

    // MARK: Producers

    public func noteProducer(_ number: Int, _ kind: ProducerKind) { kinds[number] = kind }

    public func noteSent(_ value: Value) { sent.insert(value) }

    public func noteAcknowledged(
        _ value: Value, at offset: Offset, of place: TopicPartition, now: Instant
    ) {
        acknowledgedTotal += 1
        if let last = lastAcknowledgements.updateValue(now, forKey: place) {
            longestGap = max(longestGap, now - last)
        }
        lastAcknowledgement = now
        guard offset != .none, kinds[value.producer]?.isKept == true, !isVolatile else { return }
        let slot = Slot(place: place, offset: offset)
        if let other = promises[slot], other != value {
            report(
                .offsetsAreUnique,
                "\(place)@\(offset.rawValue) was acknowledged for \(other) and for \(value)")
        }
        promises[slot] = value
        promised.append((slot, value))
        lastPromised[place] = max(lastPromised[place] ?? offset, offset)
    }

    public func noteFailed() { failedCount += 1 }

    /// Restarts the measurement of `longestGap`.
    public func forgetGap() {
        longestGap = .zero
        lastAcknowledgement = .zero
        lastAcknowledgements = [:]
    }

    // MARK: Consumers

    /// Returns the offset after the last record that the consumer has received from a partition.
    func readEnd(of place: TopicPartition) -> Offset { lastRead[place]?.next ?? .zero }

    /// Checks and stores a record that a consumer received.
    ///
    /// - Parameter givenUp: The highest log start offset of any replica of the partition.
    public func noteRead(
        _ text: String, at offset: Offset, of place: TopicPartition, givenUp: Offset = .zero
    ) {
        noteReadAgain(text, at: offset, of: place)
        guard !isVolatile else { return }
        if let last = lastRead[place], offset <= last, last.next >= givenUp {
            report(
                .offsetsRise,
                "\(place): a consumer received \(offset.rawValue) after \(last.rawValue)"
            )
        }
        lastRead[place] = offset
    }

    /// Checks and stores a record that other consumers may have read earlier. The offset order is not checked.
    func noteReadAgain(_ text: String, at offset: Offset, of place: TopicPartition) {
        checkSent(text, offset, place)
        guard !isVolatile else { return }
        let slot = Slot(place: place, offset: offset)
        if let before = reads[slot], before != text {
            report(
                .readsAreConsistent,
                "\(place)@\(offset.rawValue) was \(before) and is \(text)")
        }
        reads[slot] = text
    }

    /// - Returns: The parsed value, or nil if no producer sent it to this partition.
    @discardableResult
    private func checkSent(
        _ text: String, _ offset: Offset, _ place: TopicPartition
    ) -> Value? {
        if let value = Value(text), value.partition == place.partition, sent.contains(value) {
            return value
        }
        report(.onlyWhatWasSent, "\(place)@\(offset.rawValue): \(text) was never sent there")
        return nil
    }

    /// Returns the offset that a consumer must reach to have read every record that must not be lost.
    public func end(of place: TopicPartition) -> Offset { lastPromised[place]?.next ?? .zero }

    /// Returns the offsets of the partition's acknowledged records that must not be lost.
    func promisedOffsets(of place: TopicPartition) -> [Offset] {
        promised.filter { $0.slot.place == place }.map(\.slot.offset)
    }

    // MARK: Final verification

    /// Verifies the history against a full read of every partition at the end of the run.
    public func judge(_ read: [TopicPartition: [(offset: Offset, text: String)]]) {
        var found: [Slot: String] = [:]
        for place in read.keys.sorted() {
            let records = read[place] ?? []
            checkOrder(records, of: place)
            for (offset, text) in records { found[Slot(place: place, offset: offset)] = text }
        }
        guard !isVolatile else { return }
        let newest = newest(of: found)
        func isGone(_ slot: Slot) -> Bool {
            losesOld && slot.offset < read[slot.place]?.first?.offset ?? Offset(.max)
        }
        for (slot, value) in promised where found[slot] != value.description && !isGone(slot) {
            if isSuperseded(value.description, slot, found, newest) { continue }
            report(
                .acknowledgedIsKept,
                "\(slot.place)@\(slot.offset.rawValue): acknowledged \(value), found "
                    + (found[slot] ?? "nothing"))
        }
        let ordered = reads.sorted {
            ($0.key.place, $0.key.offset) < ($1.key.place, $1.key.offset)
        }
        for (slot, text) in ordered where found[slot] != text && !isGone(slot) {
            if isSuperseded(text, slot, found, newest) { continue }
            report(
                .readsAreConsistent,
                "\(slot.place)@\(slot.offset.rawValue): a consumer received \(text), found "
                    + (found[slot] ?? "nothing"))
        }
    }

    private struct Key: Hashable {
        let place: TopicPartition
        let producer: Int
        let number: Int
    }

    private func key(of text: String, _ place: TopicPartition) -> Key? {
        guard let value = Value(text), let number = keyNumber(of: value.index) else { return nil }
        return Key(place: place, producer: value.producer, number: number)
    }

    /// Returns the key of a producer's `index`-th record in a partition, or nil if the records have no keys.
    func keyNumber(of index: Int) -> Int? {
        keyCount.map { index % 5 == 4 ? $0 + index : index % $0 }
    }

    /// Returns the offset of the latest record of each key in a compacted topic.
    private func newest(of found: [Slot: String]) -> [Key: Offset] {
        var newest: [Key: Offset] = [:]
        for (slot, text) in found {
            guard let key = key(of: text, slot.place) else { continue }
            newest[key] = max(newest[key] ?? slot.offset, slot.offset)
        }
        return newest
    }

    /// Returns whether a missing record has a later record with the same key, so compaction may have removed it.
    private func isSuperseded(
        _ text: String, _ slot: Slot, _ found: [Slot: String], _ newest: [Key: Offset]
    ) -> Bool {
        guard found[slot] == nil, let key = key(of: text, slot.place) else { return false }
        return newest[key].map { $0 > slot.offset } ?? false
    }

    private func checkOrder(
        _ records: [(offset: Offset, text: String)], of place: TopicPartition
    ) {
        var lastIndex: [Int: Int] = [:]
        var lastOffset = Offset.none
        for (offset, text) in records {
            if offset <= lastOffset {
                report(
                    .offsetsRise, "\(place): offset \(offset.rawValue) after \(lastOffset.rawValue)"
                )
            }
            lastOffset = offset
            guard let value = checkSent(text, offset, place),
                kinds[value.producer]?.isOnceAndInOrder == true,
                !isVolatile
            else { continue }
            if let last = lastIndex[value.producer], value.index <= last {
                let word = value.index == last ? "twice" : "after \(last)"
                report(.onceAndInOrder, "\(place)@\(offset.rawValue): \(value) appears \(word)")
            }
            lastIndex[value.producer] = value.index
        }
    }
}
