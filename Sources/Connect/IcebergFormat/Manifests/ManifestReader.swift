internal import Parquet
internal import SchemaFormats

/// A reader of the entries of one manifest. It finds fields by their IDs, and holds one Avro block at a time.
package struct ManifestReader: Sendable {
    /// The columns whose metrics the reader decodes. An entry that is to be copied needs all metrics.
    package enum MetricsSelection: Hashable, Sendable {
        case all
        case columns(Set<Int>)

        package static let noColumns = MetricsSelection.columns([])
    }

    private let manifest: ManifestFile
    private let selection: MetricsSelection
    private let partitionIDs: [Int]
    /// The current type of each partition field, or nil if its transform or its source type is not supported.
    private let partitionTypes: [IcebergType?]
    private var reader: AvroRecordReader
    private var nextRowID: Int64?
    private var entryCount = 0

    /// Creates a reader of `bytes`, which are the contents of the file that `manifest` describes.
    package init(
        _ bytes: [UInt8], manifest: ManifestFile, table: TableMetadata,
        metrics: MetricsSelection = .all
    ) throws(IcebergError) {
        let spec = try table.requiredSpec(id: manifest.specID)
        let schema = table.schema(for: spec)
        self.manifest = manifest
        selection = metrics
        partitionIDs = spec.fields.map(\.id)
        partitionTypes = spec.fields.map { field in
            schema.field(id: field.sourceID).flatMap { field.transform.resultType(for: $0.type) }
        }
        nextRowID = manifest.content == .data ? manifest.firstRowID : nil
        do {
            reader = try AvroRecordReader(bytes)
        } catch {
            throw Self.unreadable(manifest, error)
        }
    }

    /// Returns the next entry, or nil at the end of the manifest.
    package mutating func next() throws(IcebergError) -> ManifestEntry? {
        var entry: ManifestEntry
        do {
            guard let fields = try reader.nextRecord() else {
                try checkIsComplete()
                return nil
            }
            entry = try readEntry(fields)
        } catch {
            throw Self.unreadable(manifest, error)
        }
        entryCount += 1
        if let rowID = nextRowID, entry.isLive, entry.file.firstRowID == nil {
            entry.file.firstRowID = rowID
            nextRowID = try rowID.adding(count: entry.file.recordCount)
        }
        return entry
    }

    private static func unreadable(_ manifest: ManifestFile, _ cause: PayloadError) -> IcebergError
    {
        IcebergError("The manifest \(manifest.path) cannot be read. \(cause)")
    }

    /// Detects a file that was truncated between two Avro blocks.
    private func checkIsComplete() throws(PayloadError) {
        let expected = manifest.liveFileCount + manifest.deleted.files
        guard entryCount >= expected else {
            throw PayloadError(
                "It has \(entryCount) entries, but its manifest list counts \(expected).")
        }
    }

    private mutating func readEntry(_ fields: [AvroLayout.Field]) throws(PayloadError)
        -> ManifestEntry
    {
        var (status, file): (ManifestEntry.Status?, DataFile?)
        var (snapshotID, sequenceNumber, fileSequenceNumber): (Int64?, Int64?, Int64?)
        for field in fields {
            switch field.id {
            case 0: status = try reader.code(field.layout) as ManifestEntry.Status
            case 1: snapshotID = try reader.long(field.layout)
            case 2: file = try readFile(reader.fields(field.layout))
            case 3: sequenceNumber = try reader.count(field.layout)
            case 4: fileSequenceNumber = try reader.count(field.layout)
            default: try reader.skip(field.layout)
            }
        }
        guard let status else { throw PayloadError(missingField: 0) }
        guard let file else { throw PayloadError(missingField: 2) }
        // Only added entries inherit. All entries of format version 1 have the sequence number 0.
        let inherited =
            status == .added || manifest.sequenceNumber == 0 ? manifest.sequenceNumber : nil
        guard let sequenceNumber = sequenceNumber ?? inherited else {
            throw PayloadError(missingField: 3)
        }
        return ManifestEntry(
            status: status, snapshotID: snapshotID ?? manifest.addedSnapshotID,
            sequenceNumber: sequenceNumber, fileSequenceNumber: fileSequenceNumber ?? inherited,
            file: file)
    }

    private mutating func readFile(_ fields: [AvroLayout.Field]) throws(PayloadError) -> DataFile {
        if entryCount == 0 { try fields.require([100, 101, 102, 103, 104]) }
        var file = DataFile(path: "", recordCount: 0, fileSizeInBytes: 0)
        file.specID = manifest.specID
        for field in fields {
            let layout = field.layout
            switch field.id {
            case 134: file.content = try reader.code(layout)
            case 100: file.path = try reader.string(layout).required(field)
            case 101:
                let name = try reader.string(layout).required(field)
                guard let format = DataFile.Format(rawValue: name.uppercased()) else {
                    throw PayloadError("The file format '\(name.prefix(64))' is not supported.")
                }
                file.format = format
            case 102: file.partition = try readPartition(reader.fields(layout))
            case 103: file.recordCount = try reader.count(layout).required(field)
            case 104: file.fileSizeInBytes = try reader.count(layout).required(field)
            case 108: try readMetric(layout, keyID: 117, into: &file) { $0.sizeInBytes = $1.asLong }
            case 109: try readMetric(layout, keyID: 119, into: &file) { $0.valueCount = $1.asLong }
            case 110: try readMetric(layout, keyID: 121, into: &file) { $0.nullCount = $1.asLong }
            case 137: try readMetric(layout, keyID: 138, into: &file) { $0.nanCount = $1.asLong }
            case 125: try readMetric(layout, keyID: 126, into: &file) { $0.lowerBound = $1.asBytes }
            case 128: try readMetric(layout, keyID: 129, into: &file) { $0.upperBound = $1.asBytes }
            case 131: file.keyMetadata = try reader.bytes(layout)
            case 132:
                file.splitOffsets = try reader.array(layout) { reader, item throws(PayloadError) in
                    try reader.long(item)
                }
            case 135:
                // Some writers declare the IDs as longs.
                file.equalityIDs = try reader.array(layout) { reader, item throws(PayloadError) in
                    try reader.long(item).map { Int($0) }
                }
            case 140: file.sortOrderID = try reader.int(layout)
            case 142: file.firstRowID = try reader.count(layout)
            case 143: file.referencedDataFile = try reader.string(layout)
            case 144: file.contentOffset = try reader.count(layout)
            case 145: file.contentSizeInBytes = try reader.count(layout)
            default: try reader.skip(layout)
            }
        }
        return file
    }

    private mutating func readPartition(_ fields: [AvroLayout.Field]) throws(PayloadError)
        -> PartitionTuple
    {
        if entryCount == 0 { try fields.require(partitionIDs) }
        var values = [ParquetValue](repeating: .null, count: partitionIDs.count)
        for field in fields {
            if let index = partitionIDs.firstIndex(where: { $0 == field.id }) {
                values[index] = try reader.primitive(field.layout).promoted(
                    to: partitionTypes[index])
            } else {
                try reader.skip(field.layout)
            }
        }
        return PartitionTuple(values)
    }

    /// Reads a map from field IDs to one statistic. The ID of the map's value follows `keyID`.
    private mutating func readMetric(
        _ layout: AvroLayout, keyID: Int, into file: inout DataFile,
        store: (inout ColumnMetrics, ParquetValue) -> Void
    ) throws(PayloadError) {
        if selection == .noColumns { return try reader.skip(layout) }
        let selection = selection
        _ = try reader.array(layout) { reader, pair throws(PayloadError) -> Void? in
            let fields = try reader.fields(pair)
            guard fields.count == 2, fields[0].id == keyID, fields[1].id == keyID + 1,
                let column = try reader.int(fields[0].layout)
            else { throw PayloadError(missingField: keyID) }
            if case .columns(let selected) = selection, !selected.contains(column) {
                try reader.skip(fields[1].layout)
            } else {
                let value = try reader.primitive(fields[1].layout)
                store(&file.metrics[column, default: ColumnMetrics()], value)
            }
            return nil
        }
    }
}
