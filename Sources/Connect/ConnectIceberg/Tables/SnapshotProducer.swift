internal import ConnectAPI
internal import IcebergCore
internal import IcebergFormat
internal import Model

/// A snapshot whose files are written, but which is not committed yet.
struct ProducedSnapshot {
    let snapshot: Snapshot
    /// The commit that adds the snapshot. The caller may append updates.
    var commit: TableCommit
    /// The reason why small manifests were not merged. It does not affect the snapshot, and deserves a warning.
    var mergeFailure: ConnectError?
}

/// The writer of the manifests and the manifest list of a branch's next snapshot, for one commit attempt.
struct SnapshotProducer {
    let files: TableFiles
    let branch: String
    /// True if the sink maintains the table.
    let mergesManifests: Bool

    var parent: Snapshot? { files.metadata.parent(onBranch: branch) }

    /// Writes a child of `parent`. Throws if a removed file is not live in the parent.
    ///
    /// - Parameter summary: The entries to add to the snapshot's summary, besides the operation and the counters.
    func produce(_ changes: FileChanges, summary: [String: String] = [:]) throws(ConnectError)
        -> ProducedSnapshot
    {
        let manifests = try ConnectError.catching { try files.manifests(of: parent) }
        func produce(_ plan: ManifestPlan) throws(ConnectError) -> ProducedSnapshot {
            try ConnectError.catching { try write(plan, changes: changes, summary: summary) }
        }
        let plan = ManifestPlan(parent: manifests, changes: changes, mayMerge: mergesManifests)
        do {
            return try produce(plan)
        } catch {
            guard plan.mergesManifests, error.kind != .interrupted else { throw error }
            var produced = try produce(
                ManifestPlan(parent: manifests, changes: changes, mayMerge: false))
            produced.mergeFailure = error
            return produced
        }
    }

    private func write(_ plan: ManifestPlan, changes: FileChanges, summary: [String: String]) throws
        -> ProducedSnapshot
    {
        let (table, environment) = (files.metadata, files.environment)
        let id = max(1, Int64(environment.random() >> 1))
        let readsBack = plan.mergesManifests || changes.isRewrite
        let (written, counters) = try writeManifests(
            plan, changes: changes, snapshotID: id, readsBack: readsBack)
        let manifests = written + plan.reused
        var snapshot = Snapshot(
            id: id, parentID: parent?.id, sequenceNumber: table.nextSequenceNumber,
            timestamp: max(environment.now(), table.lastUpdated),
            manifestList: files.newLocation(.manifestList(snapshotID: id)))
        snapshot.schemaID = table.currentSchema.id
        snapshot.summary = counters.summary(operation: changes.operation, parent: parent)
            .merging(summary) { counter, _ in counter }
        snapshot.completeFileTotals(from: manifests)
        let list = try ManifestList.write(
            manifests, for: &snapshot, table: table, syncMarker: .random(environment.random))
        let commit = try table.commit(adding: snapshot, toBranch: branch)
        try files.write(list.bytes, to: snapshot.manifestList)
        if readsBack, try files.manifests(of: snapshot).map(\.path) != list.manifests.map(\.path) {
            throw IcebergError(
                "The file \(snapshot.manifestList) does not have the manifests that were written.")
        }
        return ProducedSnapshot(snapshot: snapshot, commit: commit)
    }

    private func writeManifests(
        _ plan: ManifestPlan, changes: FileChanges, snapshotID: Int64, readsBack: Bool
    )
        throws -> ([ManifestFile], SnapshotSummaryBuilder)
    {
        var (written, counters) = ([ManifestFile](), SnapshotSummaryBuilder())
        let removed = Set(changes.removed.map { FileIdentity($0.file) })
        var notFound = removed
        for group in plan.groups {
            var output = ManifestOutput(
                in: files, group: group, snapshotID: snapshotID, readsBack: readsBack)
            for file in group.added {
                try output.append { try $0.add(file) }
                counters.add(file)
            }
            for manifest in group.rewritten {
                try files.forEachLiveEntry(in: manifest, metrics: .all) { entry in
                    let identity = FileIdentity(entry.file)
                    guard changes.removesAllFiles || removed.contains(identity) else {
                        return try output.append { try $0.keep(entry) }
                    }
                    try output.append { try $0.delete(entry) }
                    counters.remove(entry.file)
                    notFound.remove(identity)
                }
            }
            written += try output.finish()
        }
        if let missing = changes.removed.first(where: { notFound.contains(FileIdentity($0.file)) })
        {
            throw IcebergError(
                "The file \(missing.file.path) cannot be removed, because the branch '\(branch)' does not have it.",
                kind: .conflict)
        }
        return (written, counters)
    }
}
