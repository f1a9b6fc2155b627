package import ConnectAPI

/// The reason for a repair. The reason decides whether the table stops if the repair is not conclusive. Of two
/// reasons, the later case applies.
package enum RepairCause: Comparable, Sendable {
    /// Nothing shows that this table has changed, so only a proven difference stops the table.
    case precaution
    /// A new column may have the name of an earlier column, whose values a consumer's copy still has.
    case reusedColumn
    /// An operator has resumed the table, so an incomplete repair does not stop the table again.
    case resumption
    /// The table is newly captured, and its rows may be older than its first event.
    case addedTable
    /// Rows may have been added or changed without events.
    case changedRows
    /// Rows may also have been deleted without events, or may have another key.
    case deletedRows
}

/// The methods that track the repairs that a task requests for the rows that its database changes without logging
/// them, as in a cascading delete in MySQL (docs/design/capture.md).
extension TableCheckTracker {
    /// A table stops when the weights of its consecutive failed repairs reach `limit`. With the backoff, that takes
    /// seven seconds for permanent errors, and almost half an hour for retriable errors.
    private static let failureWeights = (permanent: 3, retriable: 1, limit: 12)

    /// Requests the repair of a table, or of all tables if `table` is nil. A backoff limits how often a table is
    /// repaired.
    package mutating func requestRepair(
        of table: String?, for cause: RepairCause, because event: String
    ) {
        for name in table.map({ [$0] }) ?? tables {
            requestCheck(of: name, because: event, isRecurring: true)
            guard entries[name]?.repair.map({ $0 < cause }) ?? true else { continue }
            entries[name]?.repair = cause
            version += 1
        }
    }

    /// Returns true if a repair is pending because the table's topic has missed changes.
    package func awaitsMissedChanges(_ table: String) -> Bool {
        entries[table]?.repair.map { $0 > .precaution } ?? false
    }

    /// Returns the tables whose repair is due, in the order of `dueTables`.
    package mutating func dueRepairs(now: Int64) -> [String] {
        dueTables(now: now, interval: 0).filter { entries[$0]?.repair != nil }
    }

    /// Returns up to `limit` due tables that can be repaired together. A table whose repair has failed is repaired
    /// alone, so that its next failure does not count against other tables.
    package mutating func nextRepairs(now: Int64, limit: Int) -> [String] {
        let due = dueRepairs(now: now)
        let unfailed = due.filter { entries[$0]?.failures == 0 }
        return Array(due.first == unfailed.first ? unfailed.prefix(limit) : due.prefix(1))
    }

    /// Completes the request for a repair, unless the repair has failed or another request has arrived after `token`
    /// was read. A difference that the repair could not remove stays in the table's status.
    package mutating func finishRepair(of table: String, token: ComparisonToken) {
        guard let entry = entries[table], entry.repair != nil, entry.failures == 0,
            entry.request?.sequence ?? 0 <= token.sequence
        else { return }
        entries[table]?.repair = nil
        entries[table]?.request = nil
        version += 1
    }

    /// Stops a table if the repair that has just ended may have left wrong rows in a consumer's copy. Returns the
    /// reason, or nil if the table continues.
    package mutating func stop(_ table: String, ifRepairHasLeft remainder: RepairRemainder)
        -> String?
    {
        guard let entry = entries[table], let cause = entry.repair, entry.failures == 0 else {
            return nil
        }
        let detail: String
        switch entry.outcome {
        case .differs(let rows, let obstacle):
            guard cause != .resumption else { return nil }
            detail = obstacle ?? "\(rows) rows still differ."
        case .unverifiable(let text):
            guard cause >= remainder.leastStoppingCause else { return nil }
            detail = text
        case .equal, .failed, nil: return nil
        }
        return stop(
            table,
            becauseRepair: "is incomplete. \(detail) Correct the consumers' copies.")
    }

    /// Counts a repair that has failed while the task was streaming, and stops the table if its repairs keep failing.
    /// Returns the reason, or nil if the table continues.
    package mutating func stop(_ table: String, ifRepairKeepsFailingWith error: ConnectError)
        -> String?
    {
        guard let entry = entries[table], let cause = entry.repair, entry.failures > 0,
            cause > .precaution || entry.differingRows != nil
        else { return nil }
        let weights = Self.failureWeights
        let weight =
            entry.failureWeight + (error.isRetriable ? weights.retriable : weights.permanent)
        entries[table]?.failureWeight = weight
        guard weight >= weights.limit else { return nil }
        return stop(table, becauseRepair: "keeps failing. \(error)")
    }

    private mutating func stop(_ table: String, becauseRepair problem: String) -> String? {
        let event = entries[table]?.incident?.event ?? "Rows may have changed without events"
        stop(
            table,
            because:
                "\(event), and the repair \(problem) With verification.mode=repair, such a repair "
                + "causes only a warning.")
        entries[table]?.repair = nil
        entries[table]?.failures = 0
        entries[table]?.failureWeight = 0
        return stops[table]
    }
}

extension RepairRemainder {
    /// The mildest `RepairCause` for which a repair with this remainder stops its table. For example, a repair that
    /// could not look for deleted rows is harmless unless its cause may have deleted rows.
    fileprivate var leastStoppingCause: RepairCause {
        switch self {
        case .unknownDeletions: .deletedRows
        case .unreadableTable: .changedRows
        case .anyRows: .addedTable
        }
    }
}
