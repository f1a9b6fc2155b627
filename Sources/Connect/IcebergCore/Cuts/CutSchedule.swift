package import ConnectAPI
package import IcebergFormat

/// The state of one Iceberg table that a sink task commits only at cuts. `CutSchedule` uses this state to decide
/// whether the task may commit the table, and whether a tag may include the table.
package struct CutTable: Sendable {
    package let identifier: TableIdentifier
    /// The qualified name of the database table, or nil if the records do not name exactly one.
    package var source: String?
    package var state = SinkTableStatus.State.following
    package var reason: String?
    /// The offset after the table's last record in each partition, including the records that are not committed.
    package var nextOffsets: [SinkPartition: Int64] = [:]
    /// The uptime at which the uncommitted changes are due, or nil if the table has none.
    package var deadline: Duration?
    /// The newest snapshot of the table's branch and the table's directory, or nil if the branch has no snapshot.
    package var head: (snapshotID: Int64, location: String)?

    package init(_ identifier: TableIdentifier) { self.identifier = identifier }
}

/// The state machine that decides when a sink task commits the tables that follow cuts (docs/design/iceberg.md).
///
/// The task reads its partitions up to the target cuts. If the commit interval of any table has then passed, the task
/// commits all tables that have changes, so that the tables have a common position. Afterwards, the newest cuts become
/// the targets.
package struct CutSchedule: Sendable {
    /// The work at the target cuts. The task advances to the newest cuts afterwards.
    package struct Plan: Equatable, Sendable {
        package var commits: [TableIdentifier] = []
        /// True if the task may create a tag after the commits. Each table then either has exactly the records before
        /// the cuts, or is omitted from the tag.
        package var isComplete = false
        /// True if a verification waits for a new tag of the tables' current heads.
        package var isRequested = false
    }

    /// The time without a record after which the task stops waiting for the partitions that have not reached the target
    /// cuts. The logs of these partitions may have been truncated, or their leaders may be offline.
    static let stallDelay = Duration.seconds(5)
    /// The longest time between two plans at the same cuts. A table's state can change without a record.
    static let planInterval = Duration.seconds(1)

    /// The cuts of the latest plan, or nil if records have arrived since.
    package private(set) var reached: CutProgress?
    private var lastActivity = Duration.zero
    private var nextPlan = Duration.zero
    /// The ID of each capture connector's latest cut request for which the task has begun a tag.
    private var servedRequests: [String: Int64] = [:]

    package init() {}

    /// Notes that the task has received records, or has rewound.
    package mutating func leaveCuts(now: Duration) { (reached, lastActivity) = (nil, now) }

    /// Returns the work at the target cuts, or nil if the task must read further.
    ///
    /// - Parameter tables: Returns the tables whose partitions follow cuts.
    package mutating func plan(at progress: CutProgress, now: Duration, tables: () -> [CutTable])
        -> Plan?
    {
        guard progress.unreached.isEmpty || now - lastActivity >= Self.stallDelay else {
            return nil
        }
        lastActivity = now
        guard progress != reached || now >= nextPlan else { return Plan() }
        let pending = tables().filter { $0.deadline != nil && progress.isWhole($0) }
        let deadline = pending.compactMap(\.deadline).min()
        var plan = Plan()
        plan.isRequested = progress.cuts.contains {
            $0.requestID != nil && $0.requestID != servedRequests[$0.connector]
        }
        let isDue = plan.isRequested || deadline ?? now <= now
        if isDue { plan.commits = pending.map(\.identifier) }
        plan.isComplete = isDue && progress.unreached.isEmpty && !progress.cuts.isEmpty
        (reached, nextPlan) = (
            progress, min(now + Self.planInterval, deadline ?? now + Self.planInterval)
        )
        return plan
    }

    /// Notes that a complete plan has been performed.
    package mutating func didComplete(_ progress: CutProgress) {
        for cut in progress.cuts { servedRequests[cut.connector] = cut.requestID }
    }
}

extension CutProgress {
    /// Returns true if a table has exactly the records before the cuts, and these are whole transactions and snapshots.
    package func isWhole(_ table: CutTable) -> Bool { obstacle(of: table) == nil }

    /// Returns the contents of a tag, whose number is not set, after the commits of a complete plan.
    ///
    /// - Parameter unread: The tables of the unassigned topics.
    package func contents(of tables: [CutTable], unread: [TableIdentifier?]) -> PublishedCut {
        var contents = PublishedCut(cuts: cuts)
        func omit(
            _ table: TableIdentifier?, _ source: String?, _ state: SinkTableStatus.State,
            _ why: String
        ) {
            contents.omitted.append(
                .init(identifier: table, source: source, state: state, reason: why))
        }
        for table in tables where !unread.contains(table.identifier) {
            if let (state, reason) = obstacle(of: table) ?? defect(of: table) {
                omit(table.identifier, table.source, state, reason)
            } else if let (snapshotID, location) = table.head {
                contents.tables.append(
                    .init(
                        identifier: table.identifier, source: table.source, snapshotID: snapshotID,
                        location: location))
            }
        }
        for table in unread { omit(table, nil, .copying, "The sink has not read a new topic yet.") }
        let known = Set(tables.compactMap(\.source))
        for cut in cuts {
            for name in cut.unfinishedTables where !known.contains(name) {
                let (state, reason) = Self.omission(ofUnfinished: name, in: cut)
                omit(nil, name, state, reason)
            }
            for (name, reason) in cut.staleTables.sorted(by: <)
            where !known.contains(name) && !cut.unfinishedTables.contains(name) {
                let isStopped = cut.stoppedTables.contains(name)
                omit(nil, name, isStopped ? .stopped : Self.state(staleBecause: reason), reason)
            }
        }
        return contents
    }

    private static func omission(ofUnfinished source: String?, in cut: SourceCut) -> (
        SinkTableStatus.State, String
    ) {
        guard let reason = source.flatMap({ cut.staleTables[$0] }),
            reason != SourceCut.unobservedReason
        else { return (.copying, "The snapshot of the source table has not ended.") }
        return (.incomplete, reason)
    }

    private static func state(staleBecause reason: String) -> SinkTableStatus.State {
        reason == SourceCut.unobservedReason ? .following : .incomplete
    }

    /// Returns the state and the reason that keep the task from committing a table at the cuts, or nil if it may.
    private func obstacle(of table: CutTable) -> (SinkTableStatus.State, String)? {
        guard !table.state.isStale else {
            return (table.state, table.reason ?? "The table's new copy is not complete.")
        }
        for (partition, next) in table.nextOffsets {
            guard let end = ends[partition], next > end || unreached.contains(partition) else {
                continue
            }
            return (.incomplete, "The table does not have exactly the records before the cut.")
        }
        if let source = table.source,
            let cut = cuts(of: table).first(where: { $0.stoppedTables.contains(source) })
        {
            return (
                .stopped, cut.staleTables[source] ?? "The capture connector has stopped the table."
            )
        }
        let unfinished = cuts(of: table).first { cut in
            table.source.map(cut.unfinishedTables.contains) ?? !cut.unfinishedTables.isEmpty
        }
        return unfinished.map { Self.omission(ofUnfinished: table.source, in: $0) }
    }

    /// Returns the reason why a table with whole transactions may still differ from its source.
    private func defect(of table: CutTable) -> (SinkTableStatus.State, String)? {
        if table.state == .incomplete { return (.incomplete, table.reason ?? "") }
        let reasons = cuts(of: table).compactMap { cut in
            if let source = table.source {
                cut.staleTables[source]
            } else {
                cut.staleTables.values.filter { $0 != SourceCut.unobservedReason }.min()
            }
        }
        return reasons.first.map { (Self.state(staleBecause: $0), $0) }
    }

    private func cuts(of table: CutTable) -> [SourceCut] {
        cuts.filter { cut in table.nextOffsets.keys.contains { cut.ends[$0] != nil } }
    }
}
