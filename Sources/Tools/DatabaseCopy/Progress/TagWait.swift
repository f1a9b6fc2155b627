internal import ConnectAPI
internal import ConnectIceberg
internal import IcebergCatalog
internal import IcebergCore
internal import IcebergFormat
internal import Model

/// The wait of `--once` for a published tag, and so for views, with the rows that the tables have caught up to.
struct TagWait {
    private static let timeout = Duration.seconds(90)

    private let context: CopyContext
    private let deadline: Duration
    /// The commits that no published tag is known to include, by the name of their Iceberg table.
    private var commits: [String: SinkTableStatus.Commit] = [:]
    private var checkedNumber: Int64?

    /// - Parameter tables: The tables that have caught up.
    init(for tables: [SinkTableStatus], context: CopyContext) {
        (self.context, deadline) = (context, context.uptime + Self.timeout)
        for table in tables { commits[table.name] = table.lastCommit }
    }

    var isOverdue: Bool { context.uptime >= deadline }

    mutating func isPublished() throws -> Bool {
        guard !commits.isEmpty else { return true }
        guard
            let cut = try PublishedCut.read(
                sinkProperties: context.plan.sinkSettings, context: context),
            cut.number != checkedNumber
        else { return false }
        // No tag includes an unobserved table.
        for table in cut.omitted.filter({ $0.state == .following }).compactMap(\.identifier) {
            commits[table.description] = nil
        }
        let catalog = try context.openCatalog()
        for table in cut.tables {
            guard let commit = commits[table.identifier.description] else { continue }
            // The tag may be on a later commit, or on a compaction.
            if try table.snapshotID == commit.snapshotID
                || catalog.loadTable(table.identifier)?.metadata.snapshot(id: table.snapshotID)?
                    .timestamp.rawValue ?? 0 >= commit.time
            {
                commits[table.identifier.description] = nil
            }
        }
        checkedNumber = cut.number
        return commits.isEmpty
    }
}
