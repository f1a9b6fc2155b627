internal import ConnectCapture
internal import TextFormats

/// A record of how each captured table was published at the last check, and of the tables that lack events
/// (decision 0186).
///
/// Some DDL adds, changes or hides rows without any message in the replication stream. The task detects such DDL by
/// comparing the catalog with this record. The offset stores the record, so the comparison also covers the time during
/// which the task was not running.
struct TableLedger: Equatable {
    /// The reason why a table's topic may lack events.
    enum EventGap: String, CaseIterable {
        /// The table is known to have had rows when capture of the table began. Only this gap fails the task.
        case earlierRows = "earlier_rows"
        /// The table may have had rows when capture of the table began.
        case possibleEarlierRows = "possible_earlier_rows"
        /// The table has left the publication, or its publication has been altered.
        case republished
        /// Another table has taken the name of the captured table.
        case replaced
        /// An ALTER TABLE statement has rewritten all rows of the table, or a TRUNCATE had no event.
        case rewritten
        /// The table has had another name or schema since the last check.
        case renamed
    }

    /// The state of a table or a partition in the catalog.
    struct State: Equatable {
        var id: UInt32
        /// The table's `relfilenode`, which changes with every rewrite.
        var file: UInt32
        /// A hash of the catalog rows through which the table is published, or an empty string if it is unpublished.
        var membership: String
        /// The version of the name under which the table's changes are published.
        var nameVersion = NameVersion()
    }

    /// The `xmin` and the owner of a table's row type. The `xmin` changes only with the table's name, schema or owner.
    struct NameVersion: Equatable {
        var writer: UInt32 = 0
        var owner: UInt32 = 0
    }

    /// A condition that the task tests on the rows of a table.
    enum RowProbe: Equatable {
        case hasRows
        /// Tests whether any row has a transaction ID that precedes a horizon. This probe can confirm a loss.
        case hasRowsBefore(horizon: UInt32)
        /// Tests whether any row has the given transaction ID or a later ID. This probe can confirm a loss.
        case hasRowsSince(transactionID: UInt32)
        /// Tests whether any row seems older than the table's name, attachment or publication. A new owner or a long
        /// transaction can also satisfy this probe.
        case hasRowsFromBeforeCapture
        /// Tests whether the table's new data file lacks the earlier row versions, as after ALTER TABLE or TRUNCATE.
        /// VACUUM FULL and CLUSTER keep the rows' transaction IDs.
        case wasRewritten
    }

    struct Entry: Equatable {
        var state: State
        var gap: EventGap?
        /// True if a snapshot of the table began after events were missed.
        var isBeingRepaired = false
    }

    /// The maximum size of the ledger in a source offset, in bytes. A larger ledger omits the entries that have no
    /// gap.
    static let storedBytesMax = 16_384

    private(set) var entries: [String: Entry] = [:]
    /// The highest OID of any table at the last check, or nil before the first check.
    private var newestID: UInt32?
    /// All transactions with a lower ID had ended before a completed check, and the stream has passed their commits.
    private var horizon: UInt32?
    private var history = StreamHistory()
    /// True if the ledger was restored from an offset that omits entries, and has not been updated since.
    private var lacksEntries = false
    /// True if the last update has found no table locked, so that `entries` describes all captured tables.
    private(set) var isComplete = true
    /// The OIDs of the tables for which the stream has reported a TRUNCATE since the last check.
    private var truncatedIDs: Set<UInt32> = []
    /// The JSON text for the offset. It is cached because every poll returns an offset.
    private(set) var stored: String?
    /// True if the gaps or the history do not fit in `stored`, so that a restart can hide missing events.
    private(set) var hasOverflowed = false

    init() {}

    init(stored json: JSONValue) {
        newestID = json["newest"]?.string.flatMap { UInt32($0) }
        horizon = json["horizon"]?.string.flatMap { UInt32($0) }
        history = StreamHistory(stored: json["history"])
        lacksEntries = json["partial"]?.bool ?? false
        truncatedIDs = Set(json["truncated"].strings.compactMap { UInt32($0) })
        for member in json["tables"]?.members ?? [] {
            let parts = (member.value.string ?? "").split(
                separator: ":", omittingEmptySubsequences: false)
            let numbers = parts.prefix(4).compactMap { UInt32($0) }
            guard parts.count >= 6, numbers.count == 4 else { continue }
            entries[member.name] = Entry(
                state: State(
                    id: numbers[0], file: numbers[1], membership: String(parts[4]),
                    nameVersion: NameVersion(writer: numbers[2], owner: numbers[3])),
                gap: EventGap(rawValue: String(parts[5])),
                isBeingRepaired: parts[6...].contains("repairing"))
        }
        updateStoredJSON()
    }

    /// Records the current state of the captured tables, and marks the tables that may now lack events.
    ///
    /// - Parameter probe: tests a condition on the named table, or returns nil if the table is locked. The next
    ///   update repeats the comparison for a locked table.
    /// - Returns: the names of the tables that are no longer captured.
    mutating func update(
        to states: [String: State], catalog: StreamHistory.Catalog,
        probe: (RowProbe, String) throws -> Bool?
    ) rethrows -> [String] {
        let removed = entries.keys.filter { states[$0] == nil }.sorted()
        // A table whose loss was never repaired must fail the task again if the table returns under any name.
        history.remove(Self.idsWithEarlierRows(among: removed.compactMap { entries[$0] }))
        // The first update precedes the initial snapshot, which also reads the unpublished tables.
        if newestID == nil { for state in states.values { history.insert(state.id) } }
        var updated: [String: Entry] = [:]
        isComplete = true
        for (name, state) in states.sorted(by: { $0.key < $1.key }) {
            let entry = try updatedEntry(entries[name], to: state) { try probe($0, name) }
            updated[name] = entry ?? entries[name]
            isComplete = isComplete && entry != nil
        }
        (entries, lacksEntries) = (updated, false)
        let streamed = entries.values.map(\.state).filter { !$0.membership.isEmpty }
        history.update(streamedIDs: Set(streamed.map(\.id)), catalog: catalog)
        if isComplete { newestID = catalog.rootIDs.keys.max() ?? 0 }
        updateStoredJSON()
        return removed
    }

    private static func idsWithEarlierRows(among entries: [Entry]) -> [UInt32] {
        entries.filter { $0.gap == .earlierRows }.map(\.state.id)
    }

    /// Returns a table's entry for its new state, or nil if the table is locked.
    private func updatedEntry(_ old: Entry?, to state: State, probe: (RowProbe) throws -> Bool?)
        rethrows -> Entry?
    {
        let status = history.statuses[state.id]
        var entry = old ?? Entry(state: state)
        // The offset has omitted this table's earlier state, so the task cannot compare the states.
        if old == nil, lacksEntries, case .streamed = status { return entry }
        var candidates = possibleGap(from: old?.state, to: state).map { [$0] } ?? []
        if candidates.first?.0 == .possibleEarlierRows, status == nil, let horizon {
            candidates.insert((.earlierRows, .hasRowsBefore(horizon: horizon)), at: 0)
        }
        for (gap, condition) in candidates {
            guard let applies = try condition.map({ try probe($0) }) ?? true else { return nil }
            guard applies else { continue }
            // Rows that are known to be missing take precedence over events that may be missing.
            if entry.gap != .earlierRows { entry.gap = gap }
            entry.isBeingRepaired = false
            break
        }
        entry.state = state
        return entry
    }

    /// Returns the probe that confirms a loss in each of the captured tables that the stream omits.
    ///
    /// The rows of a detached partition have events, so only a later write confirms a loss. A partitioned table that
    /// contains such a partition gets no probe, because a query of that table also returns the partition's rows.
    ///
    /// - Parameter all: all tables of the database.
    /// - Parameter horizon: the ID of the oldest transaction that was running when the check began.
    func lossProbes(
        forUnstreamed tables: [PostgresCatalog.Table], among all: [PostgresCatalog.Table],
        horizon: UInt32
    ) -> [(table: PostgresCatalog.Table, probe: RowProbe)] {
        func probeIfDetached(_ table: PostgresCatalog.Table) -> RowProbe? {
            guard case .detached(let next) = history.statuses[table.id] else { return nil }
            return .hasRowsSince(transactionID: next)
        }
        let detachedRootIDs = Set(all.filter { probeIfDetached($0) != nil }.map(\.rootID))
        return tables.filter { !($0.isPartitioned && detachedRootIDs.contains($0.rootID)) }
            .map { ($0, probeIfDetached($0) ?? .hasRowsBefore(horizon: horizon)) }
    }

    /// Records the horizon of a complete update, after the stream has passed the WAL position of that update.
    mutating func advanceHorizon(to horizon: UInt32) {
        self.horizon = horizon
        updateStoredJSON()
    }

    /// Compares two states of a table, and returns the reason why events may be missing, or nil if no event is missing.
    /// If the result includes a probe, the reason applies only if the table's rows satisfy the probe.
    private func possibleGap(from old: State?, to new: State) -> (EventGap, RowProbe?)? {
        guard let newestID else { return nil }
        guard let old else {
            guard !new.membership.isEmpty else { return nil }
            return (.possibleEarlierRows, new.id <= newestID ? .hasRows : .hasRowsFromBeforeCapture)
        }
        if old.id != new.id { return (.replaced, nil) }
        if old.membership != new.membership {
            guard old.membership.isEmpty else { return (.republished, nil) }
            // SET LOGGED rewrites all rows and so hides their age. After a rewrite, any existing row may lack an event.
            return (
                .possibleEarlierRows, old.file == new.file ? .hasRowsFromBeforeCapture : .hasRows
            )
        }
        if old.nameVersion != new.nameVersion, old.nameVersion.owner == new.nameVersion.owner {
            return (.renamed, nil)
        }
        return old.file == new.file ? nil : (.rewritten, .wasRewritten)
    }

    func tableNames(with gap: EventGap) -> [String] {
        entries.filter { $0.value.gap == gap }.keys.sorted()
    }

    /// Records that a snapshot has started to read all rows of the named tables.
    mutating func snapshotStarted(ofTables names: [String]) {
        for name in names {
            entries[name]?.isBeingRepaired = true
            if let id = entries[name]?.state.id { history.insert(id) }
        }
        updateStoredJSON()
    }

    /// Marks the named tables as complete again, unless a table has missed further events since the snapshot began.
    mutating func snapshotCompleted(ofTables names: [String]) {
        for name in names where entries[name]?.isBeingRepaired == true { entries[name]?.gap = nil }
        updateStoredJSON()
    }

    /// Marks all tables as complete, because the user has repaired or accepted the missing events.
    mutating func acceptGaps() {
        entries = entries.mapValues { Entry(state: $0.state) }
        for entry in entries.values { history.insert(entry.state.id) }
        updateStoredJSON()
    }

    /// Records that the stream has reported a TRUNCATE of a table, or of the root of a partition tree.
    mutating func recordTruncation(tableID: UInt32) {
        if truncatedIDs.insert(tableID).inserted { updateStoredJSON() }
    }

    /// Accepts the new data files of the truncated tables, so that the next update does not report them as rewritten.
    mutating func acceptTruncations(of tables: [PostgresCatalog.Table]) {
        for table in tables where !truncatedIDs.isDisjoint(with: [table.id, table.rootID]) {
            let name = table.name.description
            guard entries[name]?.state.id == table.id else { continue }
            entries[name]?.state.file = table.fileID
            if entries[name]?.gap == .rewritten { entries[name]?.gap = nil }
        }
        truncatedIDs = []
    }

    /// Stores as much of the ledger as fits in an offset.
    private mutating func updateStoredJSON() {
        guard newestID != nil else { return }
        let gaps = entries.filter { $0.value.gap != nil }
        stored = json(of: entries, history: history) ?? json(of: gaps, history: history)
        hasOverflowed = stored == nil
        guard hasOverflowed else { return }
        // A restarted task confirms the known losses again, because this history omits their tables.
        var withoutLosses = history
        withoutLosses.remove(Self.idsWithEarlierRows(among: Array(gaps.values)))
        stored =
            json(of: [:], history: withoutLosses)
            ?? (gaps.isEmpty ? nil : json(of: gaps, history: nil))
    }

    /// Returns the JSON text of some entries, or nil if the text is too large for an offset. Without a history, the
    /// first update after a restart keeps the gaps and compares nothing.
    private func json(of entries: [String: Entry], history: StreamHistory?) -> String? {
        let tables = entries.sorted { $0.key < $1.key }.map { name, entry in
            let (state, gap) = (entry.state, entry.gap?.rawValue ?? "")
            let numbers = [state.id, state.file, state.nameVersion.writer, state.nameVersion.owner]
            var parts = numbers.map { "\($0)" } + [state.membership, gap]
            if entry.isBeingRepaired, entry.gap != nil { parts.append("repairing") }
            return JSONValue.Member(name: name, value: .string(parts.joined(separator: ":")))
        }
        let truncated = truncatedIDs.sorted().map { JSONValue.string("\($0)") }
        let isPartial = lacksEntries || entries.count < self.entries.count
        let text = JSONValue(fields: [
            "horizon": horizon.map { .string("\($0)") }, "history": history?.stored,
            "newest": history == nil ? nil : newestID.map { .string("\($0)") },
            "partial": isPartial ? .bool(true) : nil, "truncated": .array(truncated),
            "tables": .object(tables),
        ]).text()
        return text.utf8.count <= Self.storedBytesMax ? text : nil
    }
}
