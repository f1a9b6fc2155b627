public import Model

/// The history of the records produced to and consumed from one topic. It checks the client-visible invariants.
public final class ProduceConsumeHistory {
    /// The value of a workload record: its producer, its partition and its index among that producer's records for the
    /// partition.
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

    private struct RecordLocation: Hashable {
        let topicPartition: TopicPartition
        let offset: Offset
    }

    /// True if the topic does not fsync before it acknowledges, so a power loss may lose acknowledged or consumed
    /// records.
    public let isVolatile: Bool
    /// For a compacted topic, the number of keys per producer and partition. Only the latest record of each key must be
    /// retained. Every fifth record has a unique key instead, so that some records are never compacted away.
    public let keyCount: Int?
    /// True if records at the start of a partition may have been deleted.
    public let allowsRetention: Bool
    private let report: (Invariant, String) -> Void
    private var kinds: [Int: ProducerKind] = [:]
    private var sent: Set<Value> = []
    /// The records that must not be lost, in acknowledgement order.
    private var acknowledgedRecords: [(slot: RecordLocation, value: Value)] = []
    private var acknowledgedValues: [RecordLocation: Value] = [:]
    private var lastAcknowledgedOffsets: [TopicPartition: Offset] = [:]
    private var reads: [RecordLocation: String] = [:]
    private var lastRead: [TopicPartition: Offset] = [:]
    private(set) var acknowledgedTotal = 0
    public private(set) var failedCount = 0
    private var lastAcknowledgements: [TopicPartition: Instant] = [:]
    /// The longest time between two consecutive produce acknowledgements for the same partition.
    public private(set) var longestGap = Duration.zero

    public init(
        isVolatile: Bool = false, keyCount: Int? = nil, allowsRetention: Bool = false,
        report: @escaping (Invariant, String) -> Void
    ) {
        self.allowsRetention = allowsRetention
        self.isVolatile = isVolatile
        self.keyCount = keyCount
        self.report = report
    }

    public var sentCount: Int { sent.count }
    public var acknowledgedCount: Int { acknowledgedTotal }
    public var readCount: Int { reads.count }

    // MARK: Producers

    public func registerProducer(_ number: Int, _ kind: ProducerKind) { kinds[number] = kind }

    public func recordSent(_ value: Value) { sent.insert(value) }

    public func recordAcknowledged(
        _ value: Value, at offset: Offset, of topicPartition: TopicPartition, now: Instant
    ) {
        acknowledgedTotal += 1
        if let last = lastAcknowledgements.updateValue(now, forKey: topicPartition) {
            longestGap = max(longestGap, now - last)
        }
        guard offset != .none, kinds[value.producer]?.guaranteesDurability == true, !isVolatile
        else { return }
        let slot = RecordLocation(topicPartition: topicPartition, offset: offset)
        if let other = acknowledgedValues[slot], other != value {
            report(
                .offsetsAreUnique,
                "\(topicPartition)@\(offset.rawValue) was acknowledged for \(other) and for \(value)"
            )
        }
        acknowledgedValues[slot] = value
        acknowledgedRecords.append((slot, value))
        lastAcknowledgedOffsets[topicPartition] = max(
            lastAcknowledgedOffsets[topicPartition] ?? offset, offset)
    }

    public func recordFailure() { failedCount += 1 }

    /// Removes the acknowledgements and the reads from `offset` on, because an unclean election has lost these records.
    package func forget(from offset: Offset, of topicPartition: TopicPartition) {
        func isKept(_ slot: RecordLocation) -> Bool {
            slot.topicPartition != topicPartition || slot.offset < offset
        }
        acknowledgedRecords = acknowledgedRecords.filter { isKept($0.slot) }
        acknowledgedValues = acknowledgedValues.filter { isKept($0.key) }
        reads = reads.filter { isKept($0.key) }
        // If a consumer has already read some of the lost records, forget its position, because that consumer starts
        // again from the beginning of the partition.
        if readEnd(of: topicPartition) > offset { lastRead[topicPartition] = nil }
        lastAcknowledgedOffsets[topicPartition] = acknowledgedOffsets(of: topicPartition).max()
    }

    /// Restarts the measurement of `longestGap`.
    public func resetLongestGap() {
        longestGap = .zero
        lastAcknowledgements = [:]
    }

    // MARK: Consumers

    /// Returns the offset after the last record that the consumer has received from a partition.
    package func readEnd(of topicPartition: TopicPartition) -> Offset {
        lastRead[topicPartition]?.next ?? .zero
    }

    /// Checks and stores a record that a consumer received.
    ///
    /// - Parameter highestLogStart: The highest log start offset of any replica of the partition.
    public func recordRead(
        _ text: String, at offset: Offset, of topicPartition: TopicPartition,
        highestLogStart: Offset = .zero
    ) {
        recordReread(text, at: offset, of: topicPartition)
        guard !isVolatile else { return }
        if let last = lastRead[topicPartition], offset <= last, last.next >= highestLogStart {
            report(
                .offsetsRise,
                "\(topicPartition): a consumer received \(offset.rawValue) after \(last.rawValue)"
            )
        }
        lastRead[topicPartition] = offset
    }

    /// Checks and stores a record that other consumers may have read earlier. The offset order is not checked.
    package func recordReread(_ text: String, at offset: Offset, of topicPartition: TopicPartition)
    {
        checkSent(text, offset, topicPartition)
        guard !isVolatile else { return }
        let slot = RecordLocation(topicPartition: topicPartition, offset: offset)
        if let before = reads[slot], before != text {
            report(
                .readsAreConsistent,
                "\(topicPartition)@\(offset.rawValue) was \(before) and is \(text)")
        }
        reads[slot] = text
    }

    /// Parses a consumed record value and checks that a producer sent it.
    ///
    /// - Returns: The parsed value, or nil if no producer sent it to this partition.
    @discardableResult
    private func checkSent(
        _ text: String, _ offset: Offset, _ topicPartition: TopicPartition
    ) -> Value? {
        if let value = Value(text), value.partition == topicPartition.partition,
            sent.contains(value)
        {
            return value
        }
        report(
            .onlyWhatWasSent,
            "\(topicPartition)@\(offset.rawValue): \(text) was never produced there")
        return nil
    }

    /// Returns the offset that a consumer must reach to have read every record that must not be lost.
    public func end(of topicPartition: TopicPartition) -> Offset {
        lastAcknowledgedOffsets[topicPartition]?.next ?? .zero
    }

    /// Returns the offsets of the partition's acknowledged records that must not be lost.
    package func acknowledgedOffsets(of topicPartition: TopicPartition) -> [Offset] {
        acknowledgedRecords.filter { $0.slot.topicPartition == topicPartition }.map(\.slot.offset)
    }

    // MARK: Final verification

    /// Verifies the history against a full read of every partition at the end of the run.
    public func verify(_ read: [TopicPartition: [(offset: Offset, text: String)]]) {
        var found: [RecordLocation: String] = [:]
        for topicPartition in read.keys.sorted() {
            let records = read[topicPartition] ?? []
            checkOrder(records, of: topicPartition)
            for (offset, text) in records {
                found[RecordLocation(topicPartition: topicPartition, offset: offset)] = text
            }
        }
        guard !isVolatile else { return }
        let newest = newest(of: found)
        func isDeleted(_ slot: RecordLocation) -> Bool {
            allowsRetention
                && slot.offset < read[slot.topicPartition]?.first?.offset ?? Offset(.max)
        }
        for (slot, value) in acknowledgedRecords
        where found[slot] != value.description && !isDeleted(slot) {
            if isSuperseded(value.description, slot, found, newest) { continue }
            report(
                .acknowledgedIsKept,
                "\(slot.topicPartition)@\(slot.offset.rawValue): acknowledged \(value), found "
                    + (found[slot] ?? "nothing"))
        }
        let ordered = reads.sorted {
            ($0.key.topicPartition, $0.key.offset) < ($1.key.topicPartition, $1.key.offset)
        }
        for (slot, text) in ordered where found[slot] != text && !isDeleted(slot) {
            if isSuperseded(text, slot, found, newest) { continue }
            report(
                .readsAreConsistent,
                "\(slot.topicPartition)@\(slot.offset.rawValue): a consumer received \(text), found "
                    + (found[slot] ?? "nothing"))
        }
    }

    private struct Key: Hashable {
        let topicPartition: TopicPartition
        let producer: Int
        let number: Int
    }

    private func key(of text: String, _ topicPartition: TopicPartition) -> Key? {
        guard let value = Value(text), let number = keyNumber(of: value.index) else { return nil }
        return Key(topicPartition: topicPartition, producer: value.producer, number: number)
    }

    /// Returns the key of a producer's `index`-th record in a partition, or nil if the records have no keys.
    package func keyNumber(of index: Int) -> Int? {
        keyCount.map { index % 5 == 4 ? $0 + index : index % $0 }
    }

    /// Returns the offset of the latest record of each key in a compacted topic.
    private func newest(of found: [RecordLocation: String]) -> [Key: Offset] {
        var newest: [Key: Offset] = [:]
        for (slot, text) in found {
            guard let key = key(of: text, slot.topicPartition) else { continue }
            newest[key] = max(newest[key] ?? slot.offset, slot.offset)
        }
        return newest
    }

    /// Returns whether a missing record has a later record with the same key, so compaction may have removed it.
    private func isSuperseded(
        _ text: String, _ slot: RecordLocation, _ found: [RecordLocation: String],
        _ newest: [Key: Offset]
    ) -> Bool {
        guard found[slot] == nil, let key = key(of: text, slot.topicPartition) else { return false }
        return newest[key].map { $0 > slot.offset } ?? false
    }

    private func checkOrder(
        _ records: [(offset: Offset, text: String)], of topicPartition: TopicPartition
    ) {
        var lastIndex: [Int: Int] = [:]
        var lastOffset = Offset.none
        for (offset, text) in records {
            if offset <= lastOffset {
                report(
                    .offsetsRise,
                    "\(topicPartition): offset \(offset.rawValue) after \(lastOffset.rawValue)"
                )
            }
            lastOffset = offset
            guard let value = checkSent(text, offset, topicPartition),
                kinds[value.producer]?.isExactlyOnceInOrder == true,
                !isVolatile
            else { continue }
            if let last = lastIndex[value.producer], value.index <= last {
                let word = value.index == last ? "twice" : "after \(last)"
                report(
                    .onceAndInOrder,
                    "\(topicPartition)@\(offset.rawValue): \(value) appears \(word)")
            }
            lastIndex[value.producer] = value.index
        }
    }
}
