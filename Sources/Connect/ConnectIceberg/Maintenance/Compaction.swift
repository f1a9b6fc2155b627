internal import ConnectAPI
internal import IcebergCatalog
internal import IcebergCore
internal import IcebergFormat
internal import Model

/// The rewrite of some groups of data files, without their deleted rows (Java's `RewriteDataFiles`).
///
/// A compaction can pause, so that a large rewrite does not delay the table's commits. Its own commit then deletes from
/// the new files the rows that those commits have deleted from the inputs.
final class Compaction {
    /// The number of steps between two readings of the clock.
    private static let stepsPerCheck = 256

    private let files: TableFiles
    private let projection: DataFileProjection
    private let layout: DataFileLayout
    private let inputs: [String: FileWithDeletes]
    private var waiting: ArraySlice<[FileWithDeletes]>
    private var running: GroupRewrite?
    private var finished: [GroupRewrite] = []
    private var hasPaused = false

    /// The files that `rewrite` has completed, including a file that has failed the verification.
    var outputs: [DataFile] { finished.compactMap(\.file) + [running?.file].compactMap { $0 } }

    /// Finds the files of `groups` in the manifests from which the groups were planned.
    init(
        groups: [CompactionGroup], manifests: [ManifestFile], files: TableFiles, keyFieldIDs: [Int]
    ) throws {
        let (table, wanted) = (files.metadata, Set(groups.flatMap(\.fileIDs)))
        func id(_ path: String) -> UUID? { files.locations.sinkFileID(of: path) }
        let found = try Self.dataFiles(in: manifests, of: files) {
            id($0).map(wanted.contains) ?? false
        }
        let byID = Dictionary(grouping: (found ?? [:]).values) { id($0.data.file.path) }
        guard let found, found.count == wanted.count, byID.count == wanted.count else {
            throw IcebergError("The manifests list a data file more than once.")
        }
        (self.files, inputs) = (files, found)
        waiting = groups.map { group in group.fileIDs.flatMap { byID[$0] ?? [] } }[...]
        let schema =
            table.formatVersion >= 3 ? table.currentSchema.withRowLineage : table.currentSchema
        // Both initializers reject a column of an unsupported type, which a rewrite would lose.
        projection = try DataFileProjection(schema: schema, properties: table.properties)
        layout = try DataFileLayout(
            schema: schema, properties: files.writeProperties, keyFieldIDs: keyFieldIDs)
    }

    /// Writes one file for each group that has live rows. Returns false if the compaction has paused at the deadline.
    func rewrite(until deadline: Timestamp?) throws -> Bool {
        while true {
            if running == nil {
                guard let sources = waiting.popFirst() else { return true }
                running = try GroupRewrite(
                    of: sources, in: files, projection: projection, layout: layout)
            }
            if let running, try !(0..<Self.stepsPerCheck).allSatisfy({ _ in try running.step() }) {
                finished.append(running)
                self.running = nil
            }
            try files.environment.interruption.check()
            if let deadline, running != nil || !waiting.isEmpty, files.environment.now() >= deadline
            {
                hasPaused = true
                return false
            }
        }
    }

    /// Returns the changes to the head of a branch in a possibly newer version of the table, or nil if the outputs no
    /// longer fit that version. Without a pause, each input must still be live with the same delete files.
    func changes(toBranch branch: String, of current: TableFiles) throws -> FileChanges? {
        let (before, now) = (files.metadata, current.metadata)
        guard now.uuid == before.uuid, now.formatVersion == before.formatVersion,
            now.currentSchema == before.currentSchema, let head = now.head(of: branch),
            let live = head.id == before.head(of: branch)?.id
                ? inputs
                : try Self.dataFiles(
                    in: current.manifests(of: head), of: current, where: inputs.keys.contains),
            !live.isEmpty
        else { return nil }
        var changes = FileChanges()
        changes.isRewrite = true
        var deletes: [(dataFile: DataFile, positions: RowPositions)] = []
        for rewrite in finished {
            var deleted = RowPositions()
            for input in rewrite.inputs {
                let file = live[input.source.data.file.path]
                if let file { changes.removed += [file.data] + file.exclusiveDeletes }
                if file?.hasSameFiles(as: input.source) == true { continue }
                guard hasPaused, now.formatVersion >= 2 else { return nil }
                let positions = try file.map {
                    try current.positions(deletedFrom: $0.data.file, by: $0.effectiveDeletes)
                }
                guard try input.carryOver(positions, to: &deleted) else { return nil }
            }
            guard let file = rewrite.file, deleted.count < file.recordCount else { continue }
            changes.added.append(file)
            if !deleted.isEmpty { deletes.append((file, deleted)) }
        }
        changes.added += try current.writeDeletes(deletes)
        return changes
    }

    /// Returns some data files by their paths. Returns nil if the manifests repeat one, or have equality deletes.
    private static func dataFiles(
        in manifests: [ManifestFile], of files: TableFiles, where isWanted: (String) -> Bool
    ) throws -> [String: FileWithDeletes]? {
        var dataFiles: [LiveFile] = []
        try files.forEachDataFile(in: manifests) {
            if isWanted($0.file.path) { dataFiles.append($0) }
        }
        let index = try files.deleteIndex(for: dataFiles, in: manifests)
        let found = Dictionary(index.files.map { ($0.data.file.path, $0) }) { first, _ in first }
        return index.hasEqualityDeletes || found.count < dataFiles.count ? nil : found
    }
}
