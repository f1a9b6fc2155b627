internal import Bytes

/// The state machine that records which captured tables are verified, and decides which tables need a *check*, which is
/// a comparison of the table with its topic (docs/design/capture.md). All times are in milliseconds since 1970.
///
/// Each request for a check has a sequence number. Only a comparison that began after the latest request can satisfy
/// that request, because an earlier comparison may have read the table before the change that caused the request.
package struct TableCheckTracker: Sendable {
    /// The result of one comparison of a table with its topic.
    package enum Outcome: Equatable, Sendable {
        case equal
        /// The table differs from its topic in `rows` rows. If a repair of the topic is known to be unable to correct
        /// all these rows, `repairObstacle` gives the reason.
        case differs(rows: Int64, repairObstacle: String? = nil)
        /// The comparison has found no difference, but is not conclusive for the given reason.
        case unverifiable(String)
        /// The comparison has failed for the given reason, and will be repeated.
        case failed(String)
    }

    /// A token that records when a comparison of a table with its topic began. Each request for a comparison has a
    /// sequence number, and the token holds the latest number at the start of the comparison. The comparison satisfies
    /// the requests up to that number. A later request needs another comparison.
    package struct ComparisonToken: Equatable, Sendable {
        let sequence: Int

        /// The token for reporting a provisional result while a table is being compared with its topic. If the caller
        /// passes this token to `TableCheckTracker.record`, the table's status shows the result, but the comparison
        /// stays pending.
        package static let intermediate = ComparisonToken(sequence: -1)
    }

    /// A fingerprint of a captured table's definition, and of the way in which the database logs the table's changes.
    /// If the fingerprint changes, the connector must compare the table with its topic again.
    package struct Fingerprint: Sendable {
        /// A string that changes whenever a DDL statement may have modified the table's rows. When the string changes,
        /// the connector finds the modified rows by comparing the table with its topic.
        let definition: String
        /// A string that describes how the database writes the table's changes to its transaction log. If this string
        /// changes, the connector may have missed some inserts, updates or deletes of the table.
        let logging: String
        /// A string that changes when the database rewrites the table's files, or nil if the database provides no such
        /// information. Only a change between two non-nil values counts as a rewrite.
        ///
        /// A rewrite can indicate lost change events. PostgreSQL's `SET UNLOGGED` rewrites a table, and writes to an
        /// unlogged table produce no events.
        let storage: String?
        /// The version of the table's columns, key and files, or nil if the database's log reports DDL.
        let structure: TableStructure?

        package init(
            definition: String, logging: String, storage: String? = nil,
            structure: TableStructure? = nil
        ) {
            (self.definition, self.logging, self.storage) = (definition, logging, storage)
            self.structure = structure
        }
    }

    struct Request: Sendable {
        var sequence: Int
        var notBefore: Int64 = 0
        /// True if the latest trigger of this request was a routine database event, such as a cascading delete. Such
        /// events can be frequent, so the requested comparison of the table with its topic waits for a backoff.
        var isRecurring = false
    }

    /// An incident after which a consumer's copy of a table may be wrong.
    struct Incident: Sendable {
        /// A description of what has happened to the table, such as a DDL statement. The text is a sentence without a
        /// final period.
        let event: String
        /// True if consumers may have missed change events. Only the user can clear such an incident, because comparing
        /// the table with its topic cannot show which events were missed. Any other incident is cleared automatically
        /// when a later comparison finds that the table equals its topic.
        var hasLostEvents = false
    }

    struct Entry: Sendable {
        /// The hash of `Fingerprint.definition`, which is a string that changes with each DDL statement that can change
        /// the table's rows.
        var fingerprint = TableCheckTracker.digest(of: "")
        /// A hash that represents how the database writes this table's changes to its transaction log (see
        /// `Fingerprint.logging`). The value is nil until the connector has reported this information.
        ///
        /// A changed hash indicates that the database may not have logged some writes to the table.
        var logging: String?
        /// The hash of `Fingerprint.storage`, which is a string that changes whenever the database rewrites the table.
        var storage: String?
        /// The digest of `Fingerprint.structure`.
        var structure: String?
        /// The last observed state of the table's Kafka topic: hashes of its name and ID, and whether any of its
        /// records have expired.
        var topic: TopicDigest?
        var outcome: Outcome?
        var checkedAt: Int64?
        /// An operation, such as a DDL statement, that has happened since the table was last verified. The operation
        /// may have changed rows without producing change events.
        var incident: Incident?
        var request: Request?
        /// The cause of the pending repair, or nil if the topic needs none. The request stays pending until a
        /// comparison has found no difference, or a repair has ended.
        var repair: RepairCause?
        /// True from an incident that a sink cannot follow until the task requests a copy of the table for the sinks.
        var needsCopy = false
        /// With `verification.mode=copy`, true until the topic has a row of a snapshot, or a complete copy.
        var isUnwritten = false
        /// A counter that grows when the task starts a due copy of the table, and when the table stops being unwritten.
        /// A stored offset with a higher value therefore shows that the task has acted on a copy that was due.
        var copySteps = 0
        /// The number of consecutive failed comparisons.
        var failures = 0
        /// The sum of the weights of the failed repairs since the last completed comparison.
        var failureWeight = 0
        /// True if the table may have had a column under a name that it no longer has.
        var hasFormerColumns = false
        /// The earliest time at which a recurring database event, such as a cascading delete, may trigger the next
        /// comparison of the table with its topic. This backoff does not delay comparisons that are requested for other
        /// reasons.
        var backoffEnd: Int64 = 0
    }

    /// The maximum length of `absentTables`, which lists the tables that are no longer captured.
    private static let absentTablesMax = 100
    private static let loggingDigestLength = 6
    private static let storageDigestLength = 4
    private static let retryDelayMin: Int64 = 1_000
    private static let retryDelayMax: Int64 = 600_000
    /// The factor for the pause between repeated comparisons of a table with its topic. For example, if a comparison
    /// has read for 2 seconds, the pause is 20 seconds. The pause is at least `retryDelayMin`.
    ///
    /// The pause applies when a recurring event, such as a cascading delete, keeps triggering comparisons.
    private static let backoffFactor: Int64 = 10

    var entries: [String: Entry] = [:]
    /// The reason why each stopped table has no events, by the table's name.
    var stops: [String: String] = [:]
    /// The tables that the connector has stopped capturing, for example because of a rename. New entries are appended
    /// at the end. If the connector later captures such a table again, the table's topic lacks the changes that were
    /// made in the meantime.
    var absentTables: [String] = []
    /// The description of an incident in which any table may have lost change events.
    ///
    /// Such an incident must be recorded for every captured table, but `entries` may not contain all tables yet. This
    /// property keeps the description until `update` adds the missing tables. `update` then records the incident for
    /// these tables, and resets this property to nil.
    var unlistedLoss: String?
    /// The digest of the fingerprints of all tables that did not fit in the offset, until `update` adds these tables.
    var omittedDigest: String?
    /// The ID that the connector puts into the headers of its events, or nil if the task has never connected to the
    /// database.
    package var writerID: WriterID? { didSet { version += 1 } }
    /// True once `entries` has an entry for every captured table. From then on, a table without an entry is a new
    /// table.
    package internal(set) var isComplete = false
    /// True if the background thread runs the requested repairs, but no other checks.
    package var runsOnlyRepairs = false { didSet { version += 1 } }
    /// A counter for detecting changes. It increases after any update that may affect a table's status or the tracker's
    /// serialized state.
    package internal(set) var version = 0
    private var sequence = 0

    package init() {}

    var tables: [String] { Array(entries.keys) }

    package func contains(_ table: String) -> Bool { entries[table] != nil }

    /// Updates the list of tables whose changes the connector captures. If a table is new or its fingerprint has
    /// changed, this method requests a comparison of the table with its topic. A fingerprint changes, for example,
    /// after a DDL statement that may have modified the table's rows.
    ///
    /// - Returns: The tables that the connector no longer captures.
    package mutating func update(to fingerprints: [String: Fingerprint]) -> [String] {
        update(to: fingerprints, absentTablesMax: Self.absentTablesMax)
    }

    mutating func update(to fingerprints: [String: Fingerprint], absentTablesMax: Int) -> [String] {
        let removed = entries.keys.filter { fingerprints[$0] == nil }.sorted()
        for name in removed { entries[name] = nil }
        if !removed.isEmpty || !isComplete { version += 1 }
        let unknown = fingerprints.keys.filter { entries[$0]?.logging == nil }
        for (name, fingerprint) in fingerprints.sorted(by: { $0.key < $1.key }) {
            update(name, to: fingerprint)
        }
        requestRepairsIfOmittedTablesChanged(unknown)
        absentTables = Array(
            (absentTables.filter { fingerprints[$0] == nil && !removed.contains($0) } + removed)
                .suffix(absentTablesMax))
        (isComplete, unlistedLoss) = (true, nil)
        return removed
    }

    private mutating func update(_ table: String, to fingerprint: Fingerprint) {
        let definition = Self.digest(of: fingerprint.definition)
        let logging = Self.loggingDigest(of: fingerprint)
        let storage = fingerprint.storage.map {
            String(Self.digest(of: $0).suffix(Self.storageDigestLength))
        }
        let known = entries[table]
        guard
            known?.fingerprint != definition || known?.logging != logging
                || known?.storage != storage
                || (known?.structure == nil && fingerprint.structure != nil)
        else { return }
        if absentTables.contains(table) {
            recordLostEvents(in: table, because: "The table was not captured for some time")
            entries[table]?.repair = .deletedRows
        } else if let earlier = known?.logging, earlier != logging {
            recordLostEvents(
                in: table,
                because:
                    "The table was replaced, or its changes were not logged or published for some time"
            )
            entries[table]?.repair = .deletedRows
        } else if let earlier = known?.storage, let storage, earlier != storage {
            recordLostEvents(
                in: table,
                because: "The table was rewritten, and may have been unlogged before the rewrite")
        } else if known?.logging == nil, let unlistedLoss {
            recordLostEvents(in: table, because: unlistedLoss)
        } else if let known {
            if known.fingerprint != definition {
                requestCheck(of: table, because: "DDL has changed the table")
                // Maintenance and most DDL change no row.
                let changesRows = changeWithoutEvents(of: table, in: fingerprint) != nil
                entries[table]?.needsCopy = known.needsCopy || changesRows
            }
        } else {
            requestCheck(
                of: table, because: isComplete ? "The table was added to the captured tables" : nil)
        }
        if absentTables.contains(table)
            || known?.structure.flatMap({ fingerprint.structure?.hasOtherColumns(since: $0) })
                == true
        {
            entries[table]?.hasFormerColumns = true
        }
        entries[table]?.structure = fingerprint.structure?.digest
        entries[table]?.fingerprint = definition
        entries[table]?.logging = logging
        entries[table]?.storage = storage
        version += 1
    }

    /// Requests a comparison of a table with its topic.
    ///
    /// - Parameter event: A description of the incident that may have changed rows without producing change events.
    ///   Pass a sentence without a final period, or nil for a routine comparison.
    /// - Parameter isRecurring: True if the incident can repeat very often. A backoff then limits how often the table
    ///   is compared.
    package mutating func requestCheck(
        of table: String, because event: String?, isRecurring: Bool = false
    ) {
        var entry = entries[table] ?? Entry()
        if entry.request == nil || (entry.incident == nil && event != nil) { version += 1 }
        sequence += 1
        let notBefore = isRecurring ? entry.request?.notBefore ?? entry.backoffEnd : 0
        entry.request = Request(sequence: sequence, notBefore: notBefore, isRecurring: isRecurring)
        entry.incident = entry.incident ?? event.map { Incident(event: $0) }
        if event != nil, !isRecurring, !entry.needsCopy {
            entry.needsCopy = true
            version += 1
        }
        entries[table] = entry
    }

    /// Raises a warning that consumers may have missed change events, and requests a comparison of the table with its
    /// topic. The warning remains until `acceptIncidents` is called, even if the comparison finds no difference.
    ///
    /// - Parameter table: The affected table, or nil if any table may be affected.
    package mutating func recordLostEvents(
        in table: String?, because event: String, isRecurring: Bool = false
    ) {
        if table == nil, !isComplete {
            unlistedLoss = event
            version += 1
        }
        for name in table.map({ [$0] }) ?? tables {
            requestCheck(of: name, because: event, isRecurring: isRecurring)
            guard !hasLostEvents(in: name) else { continue }
            entries[name]?.incident = Incident(event: event, hasLostEvents: true)
            version += 1
        }
    }

    package func hasLostEvents(in table: String) -> Bool {
        entries[table]?.incident?.hasLostEvents == true
    }

    /// Requests a comparison of a table with its topic, because a change event lacks the real value of a column. Does
    /// nothing if the table's status already shows a problem.
    package mutating func recordLostValue(in table: String) {
        guard let entry = entries[table], !entry.showsProblem else { return }
        requestCheck(of: table, because: nil, isRecurring: true)
    }

    /// Requests a new check of each table whose status shows a problem, or whose check may be running. Call this method
    /// after a snapshot has completed, because the snapshot may have written the rows that an earlier check misses.
    package mutating func requestChecksAfterSnapshot() {
        for name in tables
        where entries[name]?.showsProblem == true || entries[name]?.request != nil {
            requestCheck(of: name, because: nil)
        }
    }

    /// Clears the recorded incidents of all tables. An incident is an operation, such as a DDL statement, that may have
    /// changed rows without producing change events. The connector task calls this method when the user clears the
    /// warnings about missing changes.
    package mutating func acceptIncidents() {
        for name in tables { entries[name]?.incident = nil }
        unlistedLoss = nil
        version += 1
    }

    /// Returns the tables whose comparison with their topic is due. The table with the oldest previous comparison comes
    /// first.
    ///
    /// - Parameter interval: The time in milliseconds between the scheduled comparisons of a table, or 0 for no
    ///   schedule.
    package mutating func dueTables(now: Int64, interval: Int64) -> [String] {
        let expired = entries.filter {
            interval > 0 && $1.request == nil && now - ($1.checkedAt ?? 0) >= interval
        }
        for name in expired.keys.sorted() { requestCheck(of: name, because: nil) }
        return entries.filter { stops[$0] == nil && $1.request.map { $0.notBefore <= now } == true }
            .map { ($1.checkedAt ?? 0, $0) }.sorted { $0 < $1 }.map(\.1)
    }

    /// A value that identifies all requests for a table comparison that have been made so far. Read this value when a
    /// comparison begins, and pass it to `record` when the comparison ends. Requests that arrive during the comparison
    /// then stay pending.
    package var token: ComparisonToken { ComparisonToken(sequence: sequence) }

    /// Records the outcome of comparing a table with its topic.
    ///
    /// - Parameter readingTime: The cost of the comparison in milliseconds: the number of rows and records that it has
    ///   read, divided by the configured read rate. A higher cost causes a longer pause before the next comparison.
    package mutating func record(
        _ outcome: Outcome, of table: String, token: ComparisonToken, now: Int64,
        readingTime: Int64 = 0
    ) {
        guard var entry = entries[table] else { return }
        let isSatisfied = (entry.request?.sequence ?? 0) <= token.sequence
        entry.backoffEnd = now + max(Self.retryDelayMin, readingTime * Self.backoffFactor)
        if case .failed = outcome {
            let delay = min(Self.retryDelayMin << min(entry.failures, 20), Self.retryDelayMax)
            entry.failures += 1
            entry.request?.notBefore = now + max(delay, readingTime)
            // Show the failure in the table's status if the table is still waiting for a comparison with its topic.
            // However, do not overwrite an earlier result that reports differing rows.
            if entry.request != nil, entry.differingRows == nil { entry.outcome = outcome }
        } else {
            // Keep warning the user if the previous comparison found differing rows and the new comparison is
            // inconclusive, because these rows may still differ. Setting `incident` makes the table's status show a
            // warning.
            if entry.differingRows != nil, case .unverifiable = outcome, entry.incident == nil {
                entry.incident = Incident(event: "An earlier check has found differences")
            }
            (entry.outcome, entry.checkedAt) = (outcome, now)
            if token != .intermediate { (entry.failures, entry.failureWeight) = (0, 0) }
            if isSatisfied, outcome == .equal { entry.repair = nil }
            if isSatisfied, entry.repair == nil { entry.request = nil }
            if isSatisfied, outcome == .equal, !hasLostEvents(in: table) { entry.incident = nil }
            if entry.request?.isRecurring == true { entry.request?.notBefore = entry.backoffEnd }
        }
        entries[table] = entry
        version += 1
    }

    static func loggingDigest(of fingerprint: Fingerprint) -> String {
        String(digest(of: fingerprint.logging).suffix(loggingDigestLength))
    }

    /// Returns a short hash of `text`. Every process computes the same hash for the same text.
    package static func digest(of text: String) -> String {
        String(FNV1a(of: text.utf8).value, radix: 36)
    }
}

extension TableCheckTracker.Entry {
    /// The number of rows that differed from the topic in the last comparison, or nil if that comparison found no
    /// difference.
    var differingRows: Int64? { if case .differs(let rows, _) = outcome { rows } else { nil } }

    /// True if the last comparison of the table with its topic found differences, or was not conclusive.
    var showsProblem: Bool {
        switch outcome {
        case .differs, .unverifiable: true
        case .equal, .failed, nil: false
        }
    }
}
