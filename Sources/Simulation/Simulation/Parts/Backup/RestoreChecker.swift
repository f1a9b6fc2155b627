internal import BackupCore
internal import Bytes
internal import InternalRecords
internal import InvariantChecking
internal import Model
internal import Records

/// The invariants of a cluster that was restored from a backup of `BankApplication`.
struct RestoreChecker {
    struct Violation: Error, CustomStringConvertible {
        let description: String

        init(_ invariant: String, _ details: String) { description = "\(invariant): \(details)" }
    }

    /// The final logs of the history to which the point belongs, except the log of the compacted topic.
    let history: [TopicPartition: RestoredLog]
    let restored: [TopicPartition: RestoredLog]
    let plan: RestorePlan

    /// Checks all invariants, and returns the names of the committed transfers.
    func check() throws -> Set<String> {
        for partition in plan.partitions { try checkLog(of: partition) }
        let transfers = try checkTransfers()
        try checkLastTransfers(transfers)
        try checkAudit()
        return transfers
    }

    private func checkLog(of partition: RestorePlan.Partition) throws {
        let (name, log) = (partition.name, restored[partition.name] ?? RestoredLog())
        guard log.open.isEmpty else {
            throw Violation("noTransactionIsOpen", "\(name) has an open transaction")
        }
        guard log.batches.allSatisfy({ $0.partitionLeaderEpoch < partition.leaderEpoch }) else {
            throw Violation("leaderEpochsIncrease", "\(name) has a batch of the new leader's epoch")
        }
        guard let original = history[name] else { return }
        let archived = log.batches.dropLast(partition.source?.cut.markers.count ?? 0)
        guard archived.map(\.bytes) == original.batches.prefix(archived.count).map(\.bytes) else {
            throw Violation("restoredLogIsPrefix", "\(name) differs from the source's log")
        }
        let committed = Set(original.committed.map(\.offset))
        if let record = log.committed.first(where: { !committed.contains($0.offset) }) {
            throw Violation(
                "abortedStaysAborted", "\(name) has the aborted offset \(record.offset.rawValue)")
        }
    }

    private func checkTransfers() throws -> Set<String> {
        var amounts: [String: [Int]] = [:]
        for (name, log) in restored where name.topic.hasPrefix(BankApplication.ledger) {
            for record in log.committed {
                amounts[record.key?.utf8 ?? "", default: []].append(
                    Int(record.value?.utf8 ?? "") ?? 0)
            }
        }
        let partial = amounts.filter { $0.value.count != 2 || $0.value.reduce(0, +) != 0 }
        if let name = partial.keys.min() {
            throw Violation("totalIsZero", "the transfer \(name) is incomplete")
        }
        return Set(amounts.keys)
    }

    /// Checks that the compacted topic has exactly each teller's last transfer.
    private func checkLastTransfers(_ transfers: Set<String>) throws {
        var expected: [String: String] = [:]
        for name in transfers.sorted(by: { ($0.count, $0) < ($1.count, $1) }) {
            expected[String(name.prefix { $0 != "/" })] = name
        }
        var found: [String: String] = [:]
        for record in restored[TopicPartition(BankApplication.lastTransfers, 0)]?.committed ?? [] {
            found[record.key?.utf8 ?? ""] = record.value?.utf8
        }
        guard found == expected else {
            throw Violation(
                "compactedTopicIsCurrent",
                "found \(found.values.sorted()) instead of \(expected.values.sorted())")
        }
    }

    /// Checks that the auditor's output matches exactly the committed input records before its committed offsets. This
    /// also fails if the auditor has processed input that the restore has aborted.
    private func checkAudit() throws {
        var offsets: [TopicPartition: Offset] = [:]
        for (name, log) in restored where name.topic == TopicSelection.offsetsTopic {
            for record in log.committed {
                guard
                    case .offset(let key, let value?)? = try GroupRecord(
                        key: record.key ?? .empty, value: record.value)
                else { continue }
                offsets[TopicPartition(key.topic, key.partition)] = Offset(value.offset)
            }
        }
        var expected: [String] = []
        for (name, offset) in offsets.sorted(by: { $0.key < $1.key }) {
            let input = restored[name] ?? RestoredLog()
            guard offset <= input.end else {
                throw Violation("offsetsAreInLogs", "\(name) ends before its offset")
            }
            expected += input.committed.filter { $0.offset < offset }.map {
                "\(name.partition):\($0.offset.rawValue)"
            }
        }
        let output =
            restored[TopicPartition(BankApplication.audit, 0)]?.committed.map {
                $0.value?.utf8 ?? ""
            } ?? []
        guard output.sorted() == expected.sorted() else {
            let difference = Set(output).symmetricDifference(expected).sorted().prefix(4)
            throw Violation("outputMatchesInput", "the audit and its input differ in \(difference)")
        }
    }
}
