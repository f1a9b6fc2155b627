public import Model

/// What the clients of one topic did and saw.
public final class History {
    /// A record as the workload names it: which producer sent it as its how many-th to a partition.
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

        /// Reads what `description` wrote.
        public init?(_ text: String) {
            var bytes = text.utf8.makeIterator()
            guard let producer = Self.number(&bytes, upTo: UInt8(ascii: "/")),
                let partition = Self.number(&bytes, upTo: UInt8(ascii: "/")),
                let index = Self.number(&bytes, upTo: nil)
            else { return nil }
            self.init(producer: producer, partition: Int32(clamping: partition), index: index)
        }

        /// Byte by byte: every record is read several times.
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

    /// What is acknowledged or read may be lost with a disk's cache: the topic asks for no sync.
    public let isVolatile: Bool
    /// How many keys a producer's records of a partition have, if the topic is compacted: only the newest of each must
    /// stay. Every fifth record has a key of its own beside them, so that some stay for ever.
    public let keyCount: Int?
    /// What lies at the beginning of the partitions may be gone.
    public let losesOld: Bool
    private let report: (Rule, String) -> Void
    private var kinds: [Int: ProducerKind] = [:]
    private var sent: Set<Value> = []
    /// What must be kept, in the order of acknowledgement.
    private var promised: [(slot: Slot, value: Value)] = []
    private var promises: [Slot: Value] = [:]
    private var lastPromised: [TopicPartition: Offset] = [:]
    private var reads: [Slot: String] = [:]
    private var lastRead: [TopicPartition: Offset] = [:]
    private(set) var acknowledgedTotal = 0
    public private(set) var failedCount = 0
    /// When the last acknowledgement came.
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

    /// The gap between acknowledgements is measured from here on.
    public func forgetGap() {
        longestGap = .zero
        lastAcknowledgement = .zero
        lastAcknowledgements = [:]
    }

    // MARK: Readers

    /// Returns the offset after the last record that the consumer has received from a partition.
    func readEnd(of place: TopicPartition) -> Offset { lastRead[place]?.next ?? .zero }

    /// A reader was given a record.
    ///
    /// - Parameter givenUp: below this some replica has given up the partition's records.
    public func noteRead(
        _ text: String, at offset: Offset, of place: TopicPartition, givenUp: Offset = .zero
    ) {
        noteReadAgain(text, at: offset, of: place)
        guard !isVolatile else { return }
        if let last = lastRead[place], offset <= last, last.next >= givenUp {
            report(
                .offsetsRise,
                "\(place): a reader was given \(offset.rawValue) after \(last.rawValue)"
            )
        }
        lastRead[place] = offset
    }

    /// A reader was given a record that others may have read long ago.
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

    /// - Returns: what the text names, if it was sent.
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

    /// What a reader must have reached to have seen everything that was promised.
    public func end(of place: TopicPartition) -> Offset { lastPromised[place]?.next ?? .zero }

    /// Where what was acknowledged lies in a partition.
    func promisedOffsets(of place: TopicPartition) -> [Offset] {
        promised.filter { $0.slot.place == place }.map(\.slot.offset)
    }

    // MARK: Judging

    /// Compares with what was read of every partition from its beginning on, after all was over.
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
                "\(slot.place)@\(slot.offset.rawValue): a reader was given \(text), found "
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

    /// The key of a producer's `index`-th record of a partition; nil if the records have none.
    func keyNumber(of index: Int) -> Int? {
        keyCount.map { index % 5 == 4 ? $0 + index : index % $0 }
    }

    /// Where the newest record of each key is, of a topic that is compacted.
    private func newest(of found: [Slot: String]) -> [Key: Offset] {
        var newest: [Key: Offset] = [:]
        for (slot, text) in found {
            guard let key = key(of: text, slot.place) else { continue }
            newest[key] = max(newest[key] ?? slot.offset, slot.offset)
        }
        return newest
    }

    /// Whether compaction may have taken a record away.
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
                report(.onceAndInOrder, "\(place)@\(offset.rawValue): \(value) is there \(word)")
            }
            lastIndex[value.producer] = value.index
        }
    }
}
