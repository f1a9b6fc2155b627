/// The methods for `verification.mode=copy`, in which a new copy of a table replaces each repair of its topic
/// (docs/copy.md).
extension TableCheckTracker {
    /// The maximum length of `absentTables` with copies, where the list keeps sinks from committing these tables.
    private static let absentTablesMaxWithCopies = 2_000

    /// The progress of a table's copies. To wait for a copy that is due, a caller waits until `steps` has grown.
    package struct CopyProgress: Equatable, Sendable {
        package let isDue: Bool
        /// The value of `Entry.copySteps`.
        package let steps: Int

        package init(isDue: Bool, steps: Int) { (self.isDue, self.steps) = (isDue, steps) }
    }

    package var copyProgress: [String: CopyProgress] {
        entries.mapValues { CopyProgress(isDue: $0.isCopyDue, steps: $0.copySteps) }
    }

    /// The reason why each stopped table has no events.
    package var stopReasons: [String: String] { stops }

    /// Returns true if a table's topic has neither a row of a snapshot nor a copy, so that a sink may not know it.
    package func isUnwritten(_ table: String) -> Bool { entries[table]?.isUnwritten == true }

    /// Calls `update`, and makes a copy due for each new table, and for each table that has gained a column. A sink
    /// would otherwise learn of such a table or column only with its next event.
    package mutating func updateForCopies(to fingerprints: [String: Fingerprint]) -> [String] {
        let earlier = entries
        let removed = update(to: fingerprints, absentTablesMax: Self.absentTablesMaxWithCopies)
        for (name, fingerprint) in fingerprints {
            // A request alone also creates an entry, which has no fingerprint.
            if earlier[name]?.logging == nil { setUnwritten(name, true) }
            if let digest = earlier[name]?.structure,
                fingerprint.structure?.hasMoreColumns(than: digest) == true
            {
                requestCopy(of: name)
            }
        }
        return removed
    }

    /// The tables that have had events, but that the latest check of the catalog has not listed. Such a table was
    /// dropped, renamed or excluded, or it is newer than that check.
    package var unlistedTables: [String] { absentTables }

    /// Notes an event of a table that the latest check of the catalog has not listed.
    package mutating func noteEvent(ofUnlistedTable table: String) {
        guard !absentTables.contains(table) else { return }
        absentTables = (absentTables + [table]).suffix(Self.absentTablesMaxWithCopies)
        version += 1
    }

    /// The tables whose records may mix rows from before and after an incident, such as DDL, until their next copy.
    /// Recurring events, such as cascades, do not count, because such a table might never be committed.
    package var tablesNeedingCopy: [String] {
        entries.filter { $1.needsCopy || $1.isUnwritten }.map(\.key)
    }

    package mutating func setUnwritten(_ table: String, _ isUnwritten: Bool) {
        guard entries[table]?.isUnwritten == !isUnwritten else { return }
        entries[table]?.isUnwritten = isUnwritten
        if !isUnwritten { entries[table]?.copySteps += 1 }
        version += 1
    }

    /// Requests a copy of a table, or of all tables if `table` is nil.
    package mutating func requestCopy(of table: String?) {
        for name in table.map({ [$0] }) ?? tables { entries[name]?.needsCopy = true }
        version += 1
    }

    /// Turns each pending repair and each loss of events into a request for a copy, which outlasts the warnings.
    package mutating func requestDueCopies() {
        for (name, entry) in entries where entry.hasMissedChanges { requestCopy(of: name) }
    }

    /// Ends a table's incident and its pending repair, because the copy that has been requested replaces all rows.
    package mutating func replaceRepairByCopy(of table: String) {
        guard var entry = entries[table] else { return }
        (entry.repair, entry.incident, entry.request) = (nil, nil, nil)
        entry.copySteps += 1
        entries[table] = entry
        version += 1
    }
}

extension TableCheckTracker.Entry {
    fileprivate var hasMissedChanges: Bool { repair != nil || incident?.hasLostEvents == true }
    fileprivate var isCopyDue: Bool { needsCopy || isUnwritten || hasMissedChanges }
}
