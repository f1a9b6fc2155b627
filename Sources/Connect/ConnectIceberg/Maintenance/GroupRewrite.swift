internal import ConnectAPI
internal import IcebergCatalog
internal import IcebergCore
internal import IcebergFormat

/// The rewrite of one group of data files as one file, which proceeds row by row. It copies the live rows, reads the
/// new file back, and compares the rows.
final class GroupRewrite {
    /// A data file whose rows have been copied.
    struct Input {
        let source: FileWithDeletes
        /// The rows that were already deleted, and that the new file therefore lacks.
        let omitted: RowPositions
        /// The position in the new file of the first copied row.
        let start: Int
    }

    private(set) var inputs: [Input] = []
    /// The new file, even if it has failed the comparison. It is nil until it is complete, and if no row is live.
    private(set) var file: DataFile?
    private let files: TableFiles
    private let projection: DataFileProjection
    private var unread: ArraySlice<FileWithDeletes>
    private var output: DataFileOutput?
    /// The reader of the last of `inputs`, or of `file`.
    private var reader: DataFileReader?
    private var (written, read) = (RowChecksum(), RowChecksum())

    init(
        of sources: [FileWithDeletes], in files: TableFiles, projection: DataFileProjection,
        layout: DataFileLayout
    ) throws {
        guard let first = sources.first?.data.file, let spec = files.metadata.spec(id: first.specID)
        else { preconditionFailure("A group has files, and their manifests have known specs.") }
        (self.files, self.projection) = (files, projection)
        // The original order of the rows keeps the bounds of the row groups narrow.
        unread = sources.sorted { $0.data.sequenceNumber < $1.data.sequenceNumber }[...]
        output = try DataFileOutput(
            in: files, layout: layout,
            partitioner: Partitioner(spec: spec, schema: files.metadata.schema(for: spec)),
            partition: first.partition)
    }

    /// Processes one row, or moves to the next file. Returns false if the rewrite has ended.
    func step() throws -> Bool {
        if let (position, row) = try reader?.next() {
            if output == nil {
                read.add(row)
            } else if !inputs[inputs.count - 1].omitted.contains(position) {
                written.add(row)
                try output?.append(row)
            }
        } else if let source = unread.popFirst() {
            let data = source.data
            let deleted = try files.positions(deletedFrom: data.file, by: source.effectiveDeletes)
            inputs.append(Input(source: source, omitted: deleted, start: written.count))
            reader = try files.reader(
                of: data.file, projection: projection, sequenceNumber: data.sequenceNumber)
        } else if written.count > 0, let finished = try output?.finish() {
            (file, output) = (finished, nil)
            reader = try files.reader(of: finished, projection: projection)
        } else {
            (reader, output) = (nil, nil)
            guard let file, read != written else { return false }
            throw IcebergError("The file \(file.path) does not have the rows that were written.")
        }
        return true
    }
}

extension GroupRewrite.Input {
    /// Adds the positions in the new file of the copied rows that are deleted now. Returns false if an omitted row is
    /// live again, as after a rollback.
    ///
    /// - Parameter current: The deleted rows of the input, or nil if the table no longer has the input.
    func carryOver(_ current: RowPositions?, to deleted: inout RowPositions) throws -> Bool {
        var next = start
        for position in 0..<Int(source.data.file.recordCount) {
            let isDeleted = current?.contains(position) ?? true
            if omitted.contains(position) {
                guard isDeleted else { return false }
            } else {
                if isDeleted { try deleted.insert(next) }
                next += 1
            }
        }
        return true
    }
}
