internal import ConnectAPI
internal import IcebergCatalog
internal import IcebergCore
internal import IcebergFormat
internal import Model

/// The compaction, the expiry and the cleanup of one table. A task keeps one instance for each table.
final class TableMaintenance {
    private enum Step: String, CaseIterable {
        case compaction = "The compaction"
        case expiry = "The expiry of snapshots"
        case cleanup = "The deletion of expired files"
        case sweep = "The deletion of orphan files"
    }

    /// The time for which a failed step is not repeated.
    static let failureBackoff = Duration.seconds(300)
    /// The time after which a cleanup pauses until the next run.
    static let cleanupTimeMax = Duration.seconds(5)

    private let session: CatalogSession
    private let branch: String
    private let compactionTimeMax: Duration?
    private var budget = CompactionBudget()
    /// The compaction that the next run continues.
    private var paused: Compaction?
    private var expiredAt: Timestamp
    private var cleanup: FileCleanup?
    private var sweep: OrphanSweep?
    private var sweeps: OrphanSweep.Schedule
    private var failed: [Step: (error: ConnectError, time: Timestamp)] = [:]

    private var environment: TableEnvironment { session.environment }

    var hasPausedCompaction: Bool { paused != nil }

    /// - Parameter compactionTimeMax: The time after which a compaction pauses until the next run.
    init(session: CatalogSession, branch: String, compactionTimeMax: Duration? = nil) {
        (self.session, self.branch, self.compactionTimeMax) = (session, branch, compactionTimeMax)
        expiredAt = session.environment.now()
        sweeps = OrphanSweep.Schedule(start: expiredAt)
    }

    /// Performs the work that is due, unless the sink does not own the table. A run without due work performs no I/O.
    ///
    /// A run rewrites at most `CompactionPlanner.weightMax`, and returns early after an interruption.
    ///
    /// - Parameters:
    ///   - table: The newest version that the caller knows. The run replaces it with the newest version that it sees,
    ///     which may include commits of other writers, so the caller must validate it.
    ///   - keyFieldIDs: The columns that get full bounds in rewritten files.
    /// - Returns: The failures of the steps that have not been repeated since, for warnings.
    func run(on table: inout LoadedTable, keyFieldIDs: [Int] = []) -> [ConnectError] {
        for step in Step.allCases where !environment.interruption.isRequested {
            guard session.owns(table) else {
                paused = nil
                return []
            }
            if let time = failed[step]?.time, environment.now() - time < Self.failureBackoff {
                continue
            }
            failed[step] = nil
            do throws(ConnectError) {
                try ConnectError.catching {
                    switch step {
                    case .compaction: try compact(&table, keyFieldIDs: keyFieldIDs)
                    case .expiry: try expire(&table)
                    case .cleanup: try cleanUp(table)
                    case .sweep: try sweepOrphans(&table)
                    }
                }
            } catch {
                guard error.kind != .interrupted else { break }
                var failure = error
                failure.message =
                    "\(step.rawValue) of the table \(table.identifier) failed. \(error.message)"
                failed[step] = (failure, environment.now())
            }
        }
        return Step.allCases.compactMap { failed[$0]?.error }
    }

    private func compact(_ table: inout LoadedTable, keyFieldIDs: [Int]) throws {
        let resumed = paused.take()
        guard let head = table.metadata.head(of: branch) else { return }
        let start = environment.now()
        budget.observe(head: head, of: table.metadata, now: start)
        guard
            let compaction = try resumed
                ?? beginCompactionIfDue(at: head, of: table, keyFieldIDs: keyFieldIDs)
        else { return }
        var isCommitted = false
        defer { if !isCommitted, paused == nil { budget.discardPlan() } }
        let mayPause = (session.pausedCompaction ?? compaction) === compaction
        let deadline = mayPause ? compactionTimeMax.map { start + $0 } : nil
        do throws(ConnectError) {
            guard try ConnectError.catching({ try compaction.rewrite(until: deadline) }) else {
                (paused, session.pausedCompaction) = (compaction, compaction)
                return
            }
        } catch {
            var failure = error
            // No commit has named these files. A failure that repeats would otherwise leak files each time.
            do throws(ConnectError) {
                for file in compaction.outputs { try table.io.delete(file.path) }
            } catch {
                failure.message += " The rewritten files were not deleted. \(error.message)"
            }
            throw failure
        }
        isCommitted = try commit(compaction, to: &table)
    }

    private func beginCompactionIfDue(at head: Snapshot, of table: LoadedTable, keyFieldIDs: [Int])
        throws -> Compaction?
    {
        guard budget.isPlanDue(now: environment.now()) else { return nil }
        let files = TableFiles(table, environment: environment)
        let manifests = try files.manifests(of: head)
        let groups = try plan(manifests, files: files)
        guard !groups.isEmpty else { return nil }
        do {
            return try Compaction(
                groups: groups, manifests: manifests, files: files, keyFieldIDs: keyFieldIDs)
        } catch {
            budget.discardPlan()
            throw error
        }
    }

    private func plan(_ manifests: [ManifestFile], files: TableFiles) throws -> [CompactionGroup] {
        var planner = CompactionPlanner(locations: files.locations)
        try files.forEachDeleteFile(in: manifests) { planner.add($0.file) }
        try files.forEachDataFile(in: manifests) { planner.add($0.file) }
        let (groups, deferredWeight) = planner.plan(budget: budget.balance)
        budget.spend(on: groups, deferredWeight: deferredWeight, now: environment.now())
        return groups
    }

    /// Returns false if other writers have changed the inputs.
    private func commit(_ compaction: Compaction, to table: inout LoadedTable) throws -> Bool {
        var isStale = false
        return try session.retryingConflicts(on: table.identifier) { () -> Bool? in
            if isStale { try reload(&table) }
            isStale = true
            let files = TableFiles(table, environment: environment)
            guard let changes = try compaction.changes(toBranch: branch, of: files) else {
                return false
            }
            let producer = SnapshotProducer(files: files, branch: branch, mergesManifests: false)
            guard let committed = try session.send(producer.produce(changes).commit, to: table)
            else { return nil }
            table = committed
            return true
        }
    }

    private func expire(_ table: inout LoadedTable) throws {
        // A paused compaction still reads the files of an earlier snapshot.
        guard cleanup == nil, sweep == nil, paused == nil else { return }
        try table.metadata.checkPositionsBeforeExpiry(named: table.identifier)
        let expiry = try SnapshotExpiry(table: table.metadata, now: environment.now())
        guard expiry.isDue(previous: expiredAt, now: environment.now()) else { return }
        guard let committed = try session.send(expiry.commit, to: table) else {
            return try reload(&table)
        }
        table = committed
        expiredAt = environment.now()
        guard table.metadata.permitsFileDeletion else { return }
        try reload(&table)
        cleanup = try expiry.cleanup(confirmedBy: table.metadata)
    }

    private func cleanUp(_ table: LoadedTable) throws {
        // An error discards the cleanup, because an unread manifest may reach any file.
        guard var cleanup = cleanup.take(), table.metadata.permitsFileDeletion else { return }
        let files = TableFiles(table, environment: environment)
        let deadline = environment.now() + Self.cleanupTimeMax
        while let step = cleanup.nextStep() {
            try environment.interruption.check()
            switch step {
            case .readManifestList(let snapshot):
                try cleanup.didRead(files.manifests(of: snapshot), of: snapshot)
            case .readManifest(let manifest):
                try files.forEachLiveEntry(in: manifest, metrics: .noColumns) {
                    cleanup.didRead(liveFile: $0.file.path)
                }
            case .delete(let location): try table.io.delete(location)
            }
            if environment.now() >= deadline {
                self.cleanup = cleanup
                return
            }
        }
    }

    private func sweepOrphans(_ table: inout LoadedTable) throws {
        // An error discards the sweep, because an unread manifest may reach any file.
        var current = sweep.take()
        guard table.metadata.permitsFileDeletion else { return }
        if current == nil { current = try beginSweepIfDue(&table) }
        guard var sweep = current else { return }
        let files = TableFiles(table, environment: environment)
        let deadline = environment.now() + Self.cleanupTimeMax
        while let step = sweep.nextStep() {
            try environment.interruption.check()
            switch step {
            case .readManifestList(let snapshot):
                try sweep.didRead(files.manifests(of: snapshot), of: snapshot)
            case .readManifest(let manifest):
                try files.forEachLiveEntry(in: manifest, metrics: .noColumns) {
                    sweep.spare($0.file.path)
                }
            case .delete(let location): try table.io.delete(location)
            }
            if environment.now() >= deadline {
                self.sweep = sweep
                return
            }
        }
        table = try session.send(sweep.completion, to: table) ?? table
    }

    private func beginSweepIfDue(_ table: inout LoadedTable) throws -> OrphanSweep? {
        guard sweeps.beginIfDue(in: table.metadata, now: environment.now()) else { return nil }
        try reload(&table)
        try table.metadata.checkPositionsBeforeExpiry(named: table.identifier)
        var sweep = OrphanSweep(table: table.metadata, now: environment.now())
        for directory in FileLocations(table: table.metadata).directories {
            try table.io.listFiles(below: directory) { sweep.didList($0) }
        }
        return sweep
    }

    private func reload(_ table: inout LoadedTable) throws(ConnectError) {
        let loaded = try session.reload(table.identifier)
        guard loaded.metadata.uuid == table.metadata.uuid else {
            throw ConnectError(.failed, "The table was replaced.")
        }
        table = loaded
    }
}
