internal import ConnectAPI
internal import IcebergCatalog
internal import IcebergCore
internal import IcebergFormat
internal import Model

/// The rewrite of some groups of data files, without their deleted rows (Java's `RewriteDataFiles`).
struct Compaction {
    private let files: TableFiles
    private let groups: [CompactionGroup]
    private let inputs: [UUID: FileWithDeletes]
    /// The files that `rewrite` has completed, including a file that has failed the verification.
    private(set) var outputs: [DataFile] = []

    /// Finds the files of `groups` in the manifests from which the groups were planned.
    init(groups: [CompactionGroup], manifests: [ManifestFile], files: TableFiles) throws {
        (self.files, self.groups) = (files, groups)
        guard let inputs = try Self.inputs(of: groups, in: manifests, files: files) else {
            throw IcebergError("The manifests list a data file more than once.")
        }
        self.inputs = inputs
    }

    /// Writes one file for each group that has live rows, reads the file back, and compares the rows.
    mutating func rewrite(keyFieldIDs: [Int]) throws {
        let table = files.metadata
        let schema =
            table.formatVersion >= 3 ? table.currentSchema.withRowLineage : table.currentSchema
        // Both initializers reject a column of an unsupported type, which a rewrite would lose.
        let projection = try DataFileProjection(schema: schema, properties: table.properties)
        let layout = try DataFileLayout(
            schema: schema, properties: files.writeProperties, keyFieldIDs: keyFieldIDs)
        for group in groups {
            // The original order of the rows keeps the bounds of the row groups narrow.
            let sources = group.fileIDs.compactMap { inputs[$0] }
                .sorted { $0.data.sequenceNumber < $1.data.sequenceNumber }
            guard let (file, written) = try copy(sources, projection: projection, layout: layout)
            else { continue }
            outputs.append(file)
            var (reader, read) = (try files.reader(of: file, projection: projection), RowChecksum())
            while let row = try reader.next()?.row { read.add(row) }
            guard read == written else {
                throw IcebergError(
                    "The file \(file.path) does not have the rows that were written.")
            }
        }
    }

    /// Returns the changes to the head of a branch in a possibly newer version of the table. Returns nil unless each
    /// input is still live with the same delete files, and the outputs still have the table's columns.
    func changes(toBranch branch: String, of current: TableFiles) throws -> FileChanges? {
        let (before, now) = (files.metadata, current.metadata)
        guard now.uuid == before.uuid, now.formatVersion == before.formatVersion,
            now.currentSchema == before.currentSchema, let head = now.head(of: branch)
        else { return nil }
        let live =
            head.id == before.head(of: branch)?.id
            ? inputs : try Self.inputs(of: groups, in: current.manifests(of: head), files: current)
        var changes = FileChanges(added: outputs)
        changes.isRewrite = true
        for id in groups.flatMap(\.fileIDs) {
            guard let input = live?[id], inputs[id]?.hasSameFiles(as: input) == true else {
                return nil
            }
            changes.removed += [input.data] + input.exclusiveDeletes
        }
        return changes
    }

    /// Returns nil unless the manifests have each file exactly once, and have no equality deletes.
    private static func inputs(
        of groups: [CompactionGroup], in manifests: [ManifestFile], files: TableFiles
    ) throws -> [UUID: FileWithDeletes]? {
        let wanted = Set(groups.flatMap(\.fileIDs))
        var (ids, dataFiles) = ([UUID](), [LiveFile]())
        try files.forEachDataFile(in: manifests) { data in
            guard let id = files.locations.sinkFileID(of: data.file.path), wanted.contains(id)
            else { return }
            ids.append(id)
            dataFiles.append(data)
        }
        guard ids.count == wanted.count, Set(ids) == wanted else { return nil }
        let index = try files.deleteIndex(for: dataFiles, in: manifests)
        return index.hasEqualityDeletes
            ? nil : Dictionary(uniqueKeysWithValues: zip(ids, index.files))
    }

    /// Copies the live rows of `sources` to a new file. Returns nil if there is no live row.
    private func copy(
        _ sources: [FileWithDeletes], projection: DataFileProjection, layout: DataFileLayout
    ) throws -> (DataFile, RowChecksum)? {
        guard let first = sources.first?.data.file, let spec = files.metadata.spec(id: first.specID)
        else { preconditionFailure("A group has files, and their manifests have known specs.") }
        var output = try DataFileOutput(
            in: files, layout: layout,
            partitioner: Partitioner(spec: spec, schema: files.metadata.schema(for: spec)),
            partition: first.partition)
        var checksum = RowChecksum()
        for source in sources {
            let data = source.data
            let deleted = try files.positions(deletedFrom: data.file, by: source.effectiveDeletes)
            var reader = try files.reader(
                of: data.file, projection: projection, sequenceNumber: data.sequenceNumber)
            while let (position, row) = try reader.next() {
                guard !deleted.contains(position) else { continue }
                try files.environment.interruption.check()
                checksum.add(row)
                try output.append(row)
            }
        }
        return checksum.count == 0 ? nil : (try output.finish(), checksum)
    }
}
