/// The history of transaction outcomes as the producers saw them, and of the records that a `read_committed` consumer
/// received.
public final class TransactionHistory {
    private enum Outcome {
        case open
        /// The producer requested a commit but has no response, so the transaction may be committed or aborted.
        case commitRequested
        case committed
        case aborted
    }

    private struct Entry {
        var outcome = Outcome.open
        let values: [String]
        let transactionalID: String
        /// True if a power loss may have removed some of the transaction's records, because they were not synced yet.
        var mayBeIncomplete = false
    }

    private let report: (Invariant, String) -> Void
    private var entries: [String: Entry] = [:]
    private var seen: [String: Int] = [:]
    /// Records that are known to be committed and have not been read yet.
    private var missing: Set<String> = []
    /// For each transactional ID, the transactions whose markers may not have been written yet, oldest first.
    private var unfinished: [String: [String]] = [:]
    public private(set) var commitCount = 0
    public private(set) var abortCount = 0
    /// The number of transactions whose outcome the producer never learned.
    public private(set) var unknownCount = 0

    public init(report: @escaping (Invariant, String) -> Void) { self.report = report }

    public func began(_ name: String, _ values: [String], by transactionalID: String = "") {
        precondition(entries[name] == nil, "a transaction must begin only once")
        entries[name] = Entry(values: values, transactionalID: transactionalID)
        unfinished[transactionalID, default: []].append(name)
    }

    /// Marks all unfinished transactions as possibly incomplete. Call this method when a broker with
    /// `flush.before.ack=false` has lost power.
    ///
    /// The broker may have lost unsynced records. As in Kafka, an unfinished transaction can then commit without those
    /// records. Finished transactions are not affected, because a broker syncs the log when it writes a transaction
    /// marker (docs/design/coordinators.md).
    public func unsyncedRecordsMayBeLost() {
        for name in unfinished.values.joined() {
            entries[name]?.mayBeIncomplete = true
            missing.subtract(entries[name]?.values ?? [])
        }
    }

    public func commitRequested(_ name: String) { entries[name]?.outcome = .commitRequested }

    public func ended(_ name: String, isCommit: Bool) {
        entries[name]?.outcome = isCommit ? .committed : .aborted
        guard isCommit else {
            abortCount += 1
            return
        }
        commitCount += 1
        guard let entry = entries[name] else { return }
        // This transaction has committed, so all earlier transactions with the same transactional ID are finished. A
        // coordinator writes the markers of the earlier transactions before it accepts a new commit.
        if let index = unfinished[entry.transactionalID]?.firstIndex(of: name) {
            unfinished[entry.transactionalID]?.removeFirst(index)
        }
        if !entry.mayBeIncomplete { missing.formUnion(entry.values.filter { seen[$0] == nil }) }
    }

    /// Records that the producer abandoned the transaction. It counts as aborted unless a commit was requested.
    public func abandoned(_ name: String) {
        switch entries[name]?.outcome {
        case .open?: ended(name, isCommit: false)
        case .commitRequested?: unknownCount += 1
        case .committed?, .aborted?, nil: break
        }
    }

    public func read(_ value: String) {
        seen[value, default: 0] += 1
        missing.remove(value)
    }

    /// True if every record that is known to be committed has been read.
    public var isAllRead: Bool { missing.isEmpty }

    /// The sorted values that are known to be committed and have not been read.
    package var unread: [String] { missing.sorted() }

    /// Verifies that every transaction was read atomically. Call this after the consumer has read all records.
    ///
    /// - Parameter allowsAbortedRecords: True if only the transactions that are known to be committed must be atomic.
    public func verify(allowsAbortedRecords: Bool = false) {
        for (name, entry) in entries.sorted(by: { $0.key < $1.key })
        where entry.outcome == .committed || !allowsAbortedRecords {
            let counts = entry.values.map { seen[$0] ?? 0 }
            let isAtomic: Bool
            switch entry.outcome {
            case .committed where entry.mayBeIncomplete,
                .commitRequested where entry.mayBeIncomplete:
                isAtomic = counts.allSatisfy { $0 <= 1 }
            case .committed: isAtomic = counts.allSatisfy { $0 == 1 }
            case .aborted, .open: isAtomic = counts.allSatisfy { $0 == 0 }
            case .commitRequested: isAtomic = Set(counts).count == 1 && (counts.first ?? 0) <= 1
            }
            if !isAtomic {
                report(
                    .transactionsAreAtomic,
                    "\(name) is \(entry.outcome), and its records were read \(counts) times")
            }
        }
    }
}
