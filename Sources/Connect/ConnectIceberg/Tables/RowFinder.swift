internal import ConnectAPI
internal import IcebergCatalog
internal import IcebergCore
internal import IcebergFormat
internal import Parquet

/// The search for the rows that one table batch replaces or deletes. All commit attempts of the batch share a finder.
final class RowFinder {
    private let columns: KeyColumns
    private let orderedKeys: [ParquetKey]
    /// The set is built only if the filter admits a file, which it does not for the rows of an ordered snapshot.
    private lazy var keys = ParquetKeySet(orderedKeys)
    private let filter: KeyFilter
    /// The matches of each scanned data file, including deleted rows. A data file never changes.
    private var matchesByPath: [String: [MatchedRows.Row]] = [:]

    /// Creates a finder of `keys`, which `columns` must have created.
    init(keys: [ParquetKey], columns: KeyColumns) {
        (orderedKeys, self.columns) = (keys, columns)
        filter = KeyFilter(keys: keys, columns: columns)
    }

    /// Returns the live rows of `parent` that have one of the keys, in all partitions.
    ///
    /// Throws a fatal error if the table has format version 1, or if the snapshot has equality deletes.
    func find(in files: TableFiles, parent: Snapshot?) throws(ConnectError) -> MatchedRows {
        guard files.metadata.formatVersion >= 2 else {
            throw SinkStop.upsertsInVersion1(files.table.identifier).error
        }
        let index = try ConnectError.catching { try scan(files, parent: parent) }
        guard !index.hasEqualityDeletes else {
            throw ConnectError(
                .fatal,
                "The table \(files.table.identifier) has equality deletes, so the sink cannot apply upserts to it.",
                remedy:
                    "Stop the writer of the equality deletes, and rewrite the table with another engine."
            )
        }
        var matched: [MatchedRows.File] = []
        for source in index.files {
            let deleted = try ConnectError.catching {
                try files.positions(deletedFrom: source.data.file, by: source.effectiveDeletes)
            }
            let rows = matchesByPath[source.data.file.path, default: []]
                .filter { !deleted.contains($0.position) }
            guard !rows.isEmpty else { continue }
            matched.append(MatchedRows.File(source: source, deleted: deleted, rows: rows))
        }
        return MatchedRows(files: files, schema: columns.schema, matched: matched)
    }

    /// Returns the data files that have matches, with their delete files.
    private func scan(_ files: TableFiles, parent: Snapshot?) throws -> DeleteIndex {
        let fieldIDs = columns.fields.map(\.id)
        let projection = try DataFileProjection(
            keyFieldIDs: fieldIDs, schema: columns.schema, properties: files.metadata.properties)
        let manifests = try files.manifests(of: parent)
        var matched: [LiveFile] = []
        try files.forEachDataFile(in: manifests, columns: Set(fieldIDs)) { data in
            guard
                filter.mayMatch(
                    data.file, isSinkFile: files.locations.sinkFileID(of: data.file.path) != nil)
            else { return }
            let rows =
                try matchesByPath[data.file.path]
                ?? matches(in: files.reader(of: data.file, projection: projection))
            matchesByPath[data.file.path] = rows
            if !rows.isEmpty { matched.append(data) }
        }
        return try files.deleteIndex(for: matched, in: manifests)
    }

    private func matches(in reader: consuming DataFileReader) throws -> [MatchedRows.Row] {
        var rows: [MatchedRows.Row] = []
        let keys = keys
        try reader.scanKeys { position, key in
            // Storing `key` itself would make the reader allocate a new buffer.
            guard let member = keys.member(equalTo: key) else { return }
            rows.append(MatchedRows.Row(position: position, key: member))
        }
        return rows
    }
}
