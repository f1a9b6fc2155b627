internal import Model

/// A broken guarantee of a cluster mirror.
struct MirrorViolation: Error {
    let description: String

    init(_ invariant: String, _ details: String) { description = "\(invariant): \(details)" }
}

/// The data in one simulated cluster: the records that a `read_committed` consumer receives, and the committed offsets
/// of the test application's consumer groups. The methods check that this data meets the guarantees of a mirror
/// failover.
struct SiteContents {
    struct Record: Equatable {
        let offset: Offset
        let key: String?
        let value: String
    }

    private static let lastTransfers = TopicPartition(BankApplication.lastTransfers, 0)

    var logs: [TopicPartition: [Record]] = [:]
    /// The committed offset of each partition. Only one group consumes each partition.
    var groupOffsets: [TopicPartition: Offset] = [:]

    var queueEnd = Offset.zero

    /// The amounts that each bank transfer has written to the ledger topics, keyed by the transfer's name. Records
    /// without a key are not transfers, and are skipped.
    private var transfers: [String: [Int]] {
        var amounts: [String: [Int]] = [:]
        for (name, records) in logs where name.topic.hasPrefix(BankApplication.ledger) {
            for record in records {
                if let key = record.key { amounts[key, default: []].append(Int(record.value) ?? 0) }
            }
        }
        return amounts
    }

    /// Checks that the simulated bank application can continue from these records and group offsets with exactly-once
    /// semantics.
    ///
    /// - Parameters:
    ///   - required: The names of the money transfers whose transactions must be committed.
    ///   - aborted: The names of the money transfers whose transactions must not be committed.
    func check(required: Set<String>, aborted: Set<String>) throws(MirrorViolation) {
        let transfers = transfers
        let partial = transfers.filter { $0.value.count != 2 || $0.value.reduce(0, +) != 0 }
        if let name = partial.keys.min() {
            throw MirrorViolation("transactionsAreAtomic", "transfer \(name) is incomplete")
        }
        if let name = aborted.intersection(transfers.keys).min() {
            throw MirrorViolation("abortedStaysAborted", "transfer \(name) is committed")
        }
        if let name = required.subtracting(transfers.keys).min() {
            throw MirrorViolation("cutsAreCurrent", "transfer \(name) is missing")
        }
        try checkLastTransfers(among: Array(transfers.keys))
        try checkAudit()
        try checkQueue()
    }

    /// Checks the compacted topic `lastTransfers` of the simulated bank. The topic has one key for each producer. The
    /// key's value must name the latest money transfer that the producer has written.
    private func checkLastTransfers(among transfers: [String]) throws(MirrorViolation) {
        var (expected, found): ([String: String], [String: String]) = ([:], [:])
        for name in transfers.sorted(by: { ($0.count, $0) < ($1.count, $1) }) {
            expected[String(name.prefix { $0 != "/" })] = name
        }
        for record in logs[Self.lastTransfers] ?? [] { found[record.key ?? ""] = record.value }
        guard found == expected else {
            throw MirrorViolation(
                "compactedTopicsAreCurrent",
                "found \(found.values.sorted()) instead of \(expected.values.sorted())")
        }
    }

    /// Checks the output of the simulated bank's auditor, a consume-transform-produce application that reads the ledger
    /// topic. The auditor must have written exactly one output record for each ledger record below the auditor's
    /// committed offset in that partition.
    private func checkAudit() throws(MirrorViolation) {
        var expected: [String] = []
        for (name, offset) in groupOffsets where name.topic == BankApplication.ledger {
            let processed = (logs[name] ?? []).filter { $0.offset < offset }
            expected += processed.map { "\(name.partition):\($0.offset.rawValue)" }
        }
        let output = logs[TopicPartition(BankApplication.audit, 0)]?.map(\.value) ?? []
        guard output.sorted() == expected.sorted() else {
            let difference = Set(output).symmetricDifference(expected).sorted().prefix(4)
            throw MirrorViolation(
                "outputMatchesInput",
                "\(output.count) outputs for \(expected.count) inputs, which differ in \(difference)"
            )
        }
    }

    /// Checks that the simulated repartition topic (`Application.queue`) still has all unprocessed records. A record is
    /// unprocessed if it is at or after the consumer group's committed offset.
    private func checkQueue() throws(MirrorViolation) {
        let offset = groupOffsets[Application.queue] ?? .none
        let pending = (logs[Application.queue] ?? []).filter { $0.offset >= offset }
        let numbers = pending.compactMap { Int($0.value) }
        let isConsecutive = zip(numbers, numbers.dropFirst()).allSatisfy {
            $0 + 1 == $1 || $1.isMultiple(of: Application.generationDistance)
        }
        // The first unprocessed record is normally at the consumer group's committed offset. However, a failover may
        // have written an abort marker at that offset. The record is then at the next offset, so accept both offsets.
        guard (0...1).contains((pending.first?.offset ?? queueEnd) - offset), isConsecutive else {
            throw MirrorViolation(
                "unprocessedRecordsRemain",
                "the queue's group is at offset \(offset.rawValue), and the queue continues with "
                    + "\(pending.prefix(12).map { "\($0.value)@\($0.offset.rawValue)" })")
        }
    }

    /// Checks that this cluster still has every record that was read in `earlier`, unless compaction or a DeleteRecords
    /// request has removed the record.
    func checkContains(_ earlier: SiteContents, _ invariant: String) throws(MirrorViolation) {
        for (name, records) in earlier.logs.sorted(by: { $0.key < $1.key }) {
            let present = Dictionary((logs[name] ?? []).map { ($0.offset, $0) }) { $1 }
            let missing = records.first { record in
                present[record.offset].map { $0 != record } ?? !mayLack(record, of: name)
            }
            guard let missing else { continue }
            throw MirrorViolation(
                invariant, "\(name) lacks \(missing.value) at offset \(missing.offset.rawValue)")
        }
    }

    private func mayLack(_ record: Record, of partition: TopicPartition) -> Bool {
        if partition == Application.queue {
            return record.offset < groupOffsets[partition] ?? .zero
        }
        return partition == Self.lastTransfers
            && (logs[partition] ?? []).contains {
                $0.key == record.key && $0.offset > record.offset
            }
    }
}
