internal import ConnectAPI
internal import IcebergCore
internal import IcebergFormat
internal import Parquet

/// The live rows that a `RowFinder` has found in one snapshot. They are valid only for a child of that snapshot.
struct MatchedRows {
    struct Row {
        let position: Int
        let key: ParquetKey
    }

    struct File {
        let source: FileWithDeletes
        /// The rows that the snapshot has already deleted.
        let deleted: RowPositions
        /// The matches in ascending order of position.
        let rows: [Row]
    }

    let files: TableFiles
    let schema: IcebergSchema
    let matched: [File]

    /// Calls `body` once for each of `keys` that has a row, with that row's values of some columns.
    ///
    /// If a key has several rows, this method reads a row of the newest file.
    ///
    /// - Parameter columns: The positions of top-level columns in the schema of the keys.
    func readValues(
        ofColumns columns: [Int], for keys: Set<ParquetKey>,
        _ body: (ParquetKey, [ParquetValue]) throws(ConnectError) -> Void
    ) throws(ConnectError) {
        try ConnectError.catching {
            let projection = try DataFileProjection(
                schema: IcebergSchema(fields: columns.map { schema.fields[$0] }),
                properties: files.metadata.properties)
            var unread = keys
            let newestFirst = matched.sorted {
                $0.source.data.sequenceNumber > $1.source.data.sequenceNumber
            }
            for file in newestFirst {
                var rows = file.rows.filter { unread.remove($0.key) != nil }[...]
                guard !rows.isEmpty else { continue }
                var reader = try files.reader(of: file.source.data.file, projection: projection)
                while let wanted = rows.first, let (position, values) = try reader.next() {
                    guard position == wanted.position else { continue }
                    try body(wanted.key, values)
                    rows.removeFirst()
                }
            }
        }
    }

    /// Returns the rows for whose values, in the order of the schema, `isKept` returns true.
    func filter(_ isKept: ([ParquetValue]) -> Bool) throws -> MatchedRows {
        let projection = try DataFileProjection(
            schema: schema, properties: files.metadata.properties)
        var result: [File] = []
        for file in matched {
            var reader = try files.reader(of: file.source.data.file, projection: projection)
            var (unread, kept) = (file.rows[...], [Row]())
            while let wanted = unread.first, let (position, values) = try reader.next() {
                guard position == wanted.position else { continue }
                if isKept(values) { kept.append(wanted) }
                unread.removeFirst()
            }
            guard !kept.isEmpty else { continue }
            result.append(File(source: file.source, deleted: file.deleted, rows: kept))
        }
        return MatchedRows(files: files, schema: schema, matched: result)
    }

    /// Writes the position delete files or the deletion vectors that delete the rows. The caller adds its data files to
    /// the result.
    func writeDeletes() throws(ConnectError) -> FileChanges {
        try ConnectError.catching {
            var changes = FileChanges()
            var deletes: [(dataFile: DataFile, positions: RowPositions)] = []
            for file in matched {
                let data = file.source.data
                var deleted = try RowPositions(file.rows.lazy.map(\.position))
                deleted.formUnion(file.deleted)
                changes.removed += file.source.exclusiveDeletes
                if (0..<Int(data.file.recordCount)).allSatisfy(deleted.contains) {
                    changes.removed.append(data)
                } else {
                    deletes.append((data.file, deleted))
                }
            }
            changes.added = try files.writeDeletes(deletes)
            return changes
        }
    }
}

extension TableFiles {
    /// Writes one position delete file for each data file, or one file of deletion vectors in format version 3.
    func writeDeletes(_ deletes: [(dataFile: DataFile, positions: RowPositions)]) throws
        -> [DataFile]
    {
        if metadata.formatVersion >= 3, !deletes.isEmpty {
            let path = newLocation(.deletionVectors)
            let puffin = DeletionVector.write(deletes, path: path)
            try write(puffin.bytes, to: path)
            return puffin.files
        }
        return try deletes.map { data, positions in
            let (bytes, file) = try PositionDeletes.write(
                positions, of: data, path: newLocation(.positionDeletes),
                properties: writeProperties)
            try write(bytes, to: file.path)
            return file
        }
    }
}
