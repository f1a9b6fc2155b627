internal import ConnectAPI
internal import ConnectIceberg
internal import ConnectVerification
internal import ConnectorKit
internal import IcebergCatalog
internal import IcebergCore
internal import IcebergFormat
internal import IcebergRecords
internal import ToolKit

/// `martlet copy --verify`: compares every table of one database snapshot with its Iceberg table.
///
/// A running copy tags its tables at the snapshot's position. Without such a tag, the verification reads the newest
/// rows of each Iceberg table. Equal rows prove the copy right in both cases.
struct CopyVerification {
    /// The versions of the Iceberg tables that are compared.
    private struct ComparedVersions {
        /// The snapshot of each table at the database's position. Other tables are read at their newest snapshot.
        var snapshotIDs: [TableIdentifier: Int64] = [:]
        /// The tables that are known to be stale or stopped.
        var omitted: [PublishedCut.Omission] = []
        /// The reason why the tables lack a tag at the database's position, or nil if they have one.
        var causeOfLag: String?
    }

    let context: CopyContext
    let output: ToolOutput

    private var plan: CopyPlan { context.plan }

    /// Prints the result for each table, and returns the exit code.
    func run() throws -> Int32 {
        let reader = try context.connecting(context.openTables)
        guard try DestinationClaim.exists(context) else { throw plan.destination.missingCopy }
        // A table that the user cannot see would not be compared.
        if try reader.mayHideTables() {
            try DatabaseCheck(plan: plan, output: output)
                .run(on: context.openDatabase(), isNew: false)
        }
        let versions = try beginSnapshot(of: reader)
        let tables = try reader.tables()
        guard !tables.isEmpty else {
            throw ToolFailure.failed("The database has no table that the command line selects.")
        }
        let catalog = try context.openCatalog()
        var differing: [String] = []
        for table in tables {
            let report = try verify(table, reader: reader, catalog: catalog, versions: versions)
            for line in report.lines { output.singleLine(line) }
            output.flush()
            if !report.isEqual { differing.append(table.name) }
        }
        guard !differing.isEmpty else {
            output.line(
                "The copy equals the database in \(tables.count) of \(tables.count) tables.")
            return ExitCode.success
        }
        output.line(
            "The copy differs from the database in \(differing.count) of \(tables.count) tables.")
        output.line(
            versions.causeOfLag.map { "\($0) The copy may therefore only lack the latest changes." }
                ?? "Check that the flags equal those of the copy. To repair a table that is following, stop the copy, "
                + "delete the table's folder, and run the copy again.")
        return ExitCode.failure
    }

    private func beginSnapshot(of reader: any ConsistentTableReader) throws -> ComparedVersions {
        var cause = "No copy is running with the state directory \(plan.state.path)."
        if try plan.state.isInUse() {
            do {
                let cut = try CutRequester(context, output: output).cut(for: reader)
                return ComparedVersions(
                    snapshotIDs: Dictionary(cut.tables.map { ($0.identifier, $0.snapshotID) }) {
                        $1
                    },
                    omitted: cut.omitted)
            } catch {
                try context.interruption.check()
                cause = plan.message(of: error)
            }
        }
        _ = try reader.beginSnapshot(needsPosition: false)
        // The other states end without an operator, so the table may have left them since the tag.
        let stopped = try context.publishedCut()?.omitted.filter { $0.state == .stopped }
        return ComparedVersions(omitted: stopped ?? [], causeOfLag: cause)
    }

    /// Returns the report of one table. An error of the table does not end the verification of the other tables.
    private func verify(
        _ table: CapturedTableDescription, reader: any ConsistentTableReader, catalog: any Catalog,
        versions: ComparedVersions
    ) throws -> TableReport {
        var report = TableReport(table: table.name)
        let identifier = plan.table(ofTopic: table.topic)
        do {
            if let identifier, let copy = try rows(of: identifier, in: catalog, versions: versions)
            {
                report = try TableVerification(name: table.name, reader: reader, copy: copy).run()
            } else {
                report.problems = ["The table is missing from the copy."]
            }
        } catch {
            try context.interruption.check()
            report.problems = [plan.message(of: error)]
        }
        for omission in versions.omitted
        where omission.identifier.map({ $0 == identifier }) ?? (omission.source == table.name) {
            // An unobserved table is omitted even if it is equal.
            if omission.state == .following, report.isEqual { continue }
            report.problems.insert(
                plan.masked(
                    "The table has the state \(omission.state.rawValue). \(omission.reason)"),
                at: 0)
        }
        return report
    }

    /// Returns nil if the Iceberg table does not exist.
    private func rows(
        of identifier: TableIdentifier, in catalog: any Catalog, versions: ComparedVersions
    )
        throws -> SnapshotRows?
    {
        guard let table = try catalog.loadTable(identifier) else { return nil }
        guard let id = versions.snapshotIDs[identifier] else {
            return try SnapshotRows(of: table, at: table.metadata.currentSnapshot, context: context)
        }
        guard let snapshot = table.metadata.snapshot(id: id) else {
            throw ToolFailure.failed(
                "The snapshot \(id) of \(identifier) no longer exists. Repeat the verification.")
        }
        return try SnapshotRows(of: table, at: snapshot, context: context)
    }
}
