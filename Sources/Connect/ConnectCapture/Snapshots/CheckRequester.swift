package import ConnectAPI
package import ConnectDatabase
package import ConnectVerification
internal import TextFormats

/// Requests *checks* for a capture task. A check compares a table with its topic in the background
/// (docs/design/capture.md).
///
/// This class also stores the results of the checks (`TableCheckTracker`) in the task's source offsets, and handles
/// requests from the background threads that run the checks. Only the task's thread is allowed to use this class.
package final class CheckRequester {
    package static let offsetKey = TableCheckTracker.offsetKey
    /// The name prefixes of the connector settings that do not affect the contents of change events. If any other
    /// setting changes, the task compares all tables with their topics again.
    private static let unrelatedSettings = [
        "database.", "errors.", "heartbeat.", "incremental.", "max.", "poll.", "producer.",
        "schema.exclude.", "schema.history.", "schema.include.", "signal.", "snapshot.", "status.",
        "table.", "topic.creation.", "verification.",
    ]

    /// The limit of the stored state with `verification.mode=copy`, where an omitted table costs a copy at each start.
    private static let storedBytesMaxWithCopies = 900_000

    package let warnings: TaskWarnings
    package let copies: TableCopies
    /// The verification state of all tables (`TableCheckTracker`), serialized for the task's source offset.
    /// `finishBatch` updates this value.
    package private(set) var stored: String?

    private let writer: EventWriter
    private let checks: TableChecks
    let settings: CaptureSettings
    private let settingsDigest: String
    private var storedVersion: Int?

    /// Restores the results of earlier comparisons between the tables and their topics from the task's source offset.
    /// Also subscribes to `warnings`: whenever the task warns that changes were lost, the affected tables are scheduled
    /// for a new comparison.
    package init(_ writer: EventWriter, warnings: TaskWarnings, offset: SourceOffset?)
        throws(ConnectError)
    {
        (checks, settings, self.warnings) = (writer.checks, writer.settings, warnings)
        self.writer = writer
        copies = TableCopies(writer: writer, warnings: warnings)
        if settings.copiesTables { settings.widenedColumns = try WidenedColumns(offset) }
        let relevant = settings.config.properties.filter { name, _ in
            !Self.unrelatedSettings.contains { name.hasPrefix($0) }
        }
        settingsDigest = TableCheckTracker.digest(
            of: relevant.map { "\($0)=\($1)" }.sorted().joined(separator: "\n"))
        if let json = try offset?.json(of: Self.offsetKey, named: Self.offsetKey) {
            let tracker = TableCheckTracker(stored: json, settingsDigest: settingsDigest)
            checks.withState { $0.tracker = tracker }
            writer.stoppedTables = tracker.stoppedTables
            // The new settings may have corrected the cause. Otherwise the table stops again.
            if json["settings"]?.string.map({ !$0.isEmpty && $0 != settingsDigest }) == true {
                resume { _ in true }
                // The new settings may hide or reveal a column.
                if settings.copiesTables { checks.withState { $0.tracker.requestCopy(of: nil) } }
            }
        }
        if settings.copiesTables {
            // Copies make up for the losses before this start. A table whose cause remains stops again.
            resume { _ in true }
            checks.withState { $0.tracker.requestDueCopies() }
            LossWarnings.clear(warnings, checks: checks)
        }
        writer.log = warnings.log
        warnings.onTableFailure = { writer.stop($0, reason: $1) }
        warnings.onLostValue = { [checks] table, _ in
            checks.withState { $0.tracker.recordLostValue(in: table) }
        }
        warnings.onWarning = { [checks] kind, subject in
            guard LossWarnings.lostChangeKinds.contains(kind) else { return }
            let event = "The task has warned of lost changes (\(kind))"
            checks.withState {
                let isTable = $0.tracker.contains(subject)
                $0.tracker.recordLostEvents(
                    in: isTable ? subject : nil, because: event, isRecurring: isTable)
            }
        }
    }

    /// Updates the set of tables that are compared with their topics. Sets a warning for each previously captured table
    /// that no longer exists.
    ///
    /// - Parameter tables: The captured tables.
    /// - Parameter existing: All tables of the database.
    package func update(
        to tables: [(name: TableName, fingerprint: TableCheckTracker.Fingerprint)],
        existing: [TableName]
    ) {
        copies.captured = Dictionary(tables.map { ($0.name.description, $0.name) }) { first, _ in
            first
        }
        var (fingerprints, topics) = ([String: TableCheckTracker.Fingerprint](), [String: String]())
        for (name, fingerprint) in tables where name.description != settings.signalTable {
            fingerprints[name.description] = fingerprint
            topics[name.description] = settings.topic(of: name)
            warnings.set("tableDropped", about: name.description, nil)
        }
        if settings.stopsTables { stopTables(sharing: topics) }
        checks.cuts.withState { [topics] in $0.topics = Set(topics.values) }
        let removed = checks.withState { [copiesTables = settings.copiesTables] state in
            let removed =
                copiesTables
                ? state.tracker.updateForCopies(to: fingerprints)
                : state.tracker.update(to: fingerprints)
            state.tracker.removeStops(of: removed)
            for (table, topic) in topics { state.tracker.assumeTopic(topic, of: table) }
            return removed
        }
        guard !settings.copiesTables else { return }
        for name in Set(removed).subtracting(existing.map(\.description)).sorted() {
            warnings.set(
                "tableDropped", about: name,
                "The table \(name) was dropped, renamed or hidden from the database user. Its topic has no delete "
                    + "events for the table's rows. Check the consumers that keep a copy of the table."
            )
        }
    }

    /// Stops each table whose topic belongs to another table, because their events would replace each other. A topic
    /// belongs to the table that is already being captured, or else to the first table by name.
    private func stopTables(sharing topics: [String: String]) {
        // Brokers reject a topic whose name differs from an existing name only in dots and underscores. A transform
        // may give the topics other names.
        let hasTransforms = settings.config.properties["transforms"]?.isEmpty == false
        let groups = Dictionary(grouping: topics.keys.sorted()) {
            (hasTransforms ? topics[$0] : topics[$0]?.replacing(".", with: "_")) ?? ""
        }
        for (_, tables) in groups.filter({ $1.count > 1 }).sorted(by: { $0.key < $1.key }) {
            let running = tables.filter { !writer.stoppedTables.contains($0) }
            let known = checks.withState { state in running.first { state.tracker.contains($0) } }
            guard let owner = known ?? running.first else { continue }
            for table in running where table != owner {
                writer.stop(
                    table,
                    reason:
                        "The tables \(owner) and \(table) would share the topic \(topics[owner] ?? ""). "
                        + "Rename the table, or capture it with another connector.")
            }
        }
    }

    /// Resumes the stopped tables that `isSelected` accepts, and requests the repair of their topics.
    func resume(where isSelected: (String) -> Bool) {
        writer.stoppedTables = checks.withState { state in
            state.tracker.resume(where: isSelected)
            return state.tracker.stoppedTables
        }
    }

    /// Resumes the stopped tables that a new signal's snapshot is about to read.
    func resumeTables(of request: SnapshotRequest) throws {
        guard request.kind != .initial, request.cursor == nil, !writer.stoppedTables.isEmpty else {
            return
        }
        let filter = try request.tables(settings)
        let selected = try writer.stoppedTables.filter { try filter.accepts($0) }
        resume(where: selected.contains)
    }

    /// Allows the waiting comparisons of database tables with their Kafka topics to proceed. Does nothing if
    /// `isStreamVisible` returns false.
    ///
    /// A transaction can appear in the database's change stream before queries can see its changes. A comparison
    /// queries the table, so it must wait until the streamed transactions are visible to queries.
    ///
    /// This method also resumes the events of the tables that a repair has resumed, before that repair reads them.
    package func confirmVisibility(if isStreamVisible: () throws -> Bool) rethrows {
        let (requested, confirmed, stopped) = checks.withState {
            ($0.visibility.requested, $0.visibility.confirmed, $0.tracker.stoppedTables)
        }
        writer.stoppedTables = stopped
        guard requested > confirmed, try isStreamVisible() else { return }
        checks.withState { $0.visibility.confirmed = requested }
    }

    func snapshotCompleted() { checks.withState { $0.tracker.requestChecksAfterSnapshot() } }

    /// Does the work that is due at the end of each batch of source records:
    ///
    /// - Clears the warnings about lost change events, if a user has requested that they be cleared.
    /// - Serializes the tables' verification state (`TableCheckTracker`) into `stored`.
    ///
    /// - Returns: True if the task should commit its source offset now. This is the case when another thread is
    ///   comparing a table with its topic, and is waiting for the commit.
    package func finishBatch(snapshots: [SnapshotRequest]) -> Bool {
        copies.finishBatch(snapshots: snapshots)
        for table in exchange(&settings.widenedColumns.tablesToCopy, with: []) {
            checks.withState { $0.tracker.requestCopy(of: table) }
        }
        if checks.withState({ exchange(&$0.isClearingRequested, with: false) }) {
            LossWarnings.clear(warnings, checks: checks)
        }
        let isSnapshotRunning = snapshots.isRunning
        let (tracker, isOffsetRequested) = checks.withState { [storedVersion] in
            $0.isSnapshotRunning = isSnapshotRunning
            return (
                $0.tracker.version == storedVersion ? nil : $0.tracker,
                exchange(&$0.isOffsetRequested, with: false)
            )
        }
        if let tracker {
            let limit =
                settings.copiesTables
                ? Self.storedBytesMaxWithCopies : TableCheckTracker.storedBytesMax
            stored = tracker.stored(settingsDigest: settingsDigest, bytesMax: limit)
            storedVersion = tracker.version
        }
        return isOffsetRequested
    }
}
