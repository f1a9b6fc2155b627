package import Model
internal import SchemaFormats
internal import TextFormats

/// The reader and the writer of the file that lists the manifests of a snapshot.
package enum ManifestList {
    /// The maximum number of manifests in a list that is read.
    package static let manifestsMax = 500_000

    /// Returns the manifests of a manifest list of any format version.
    package static func read(_ bytes: [UInt8]) throws(IcebergError) -> [ManifestFile] {
        do throws(PayloadError) {
            var reader = try AvroRecordReader(bytes)
            var manifests: [ManifestFile] = []
            while let fields = try reader.nextRecord() {
                guard manifests.count < manifestsMax else {
                    throw PayloadError("It has more than \(manifestsMax) manifests.")
                }
                if manifests.isEmpty { try fields.require(Array(500...506) + [512, 513, 514]) }
                manifests.append(try readManifest(fields, from: &reader))
            }
            return manifests
        } catch {
            throw IcebergError("The manifest list cannot be read. \(error)")
        }
    }

    /// Writes the manifest list of a new snapshot of `table`.
    ///
    /// New manifests get the snapshot's sequence number. In format version 3, data manifests without row IDs get the
    /// table's next row IDs, and this method sets the snapshot's `firstRowID` and `addedRows`.
    ///
    /// - Returns: The contents of the file, and the manifests with their assigned numbers.
    package static func write(
        _ manifests: [ManifestFile], for snapshot: inout Snapshot, table: TableMetadata,
        syncMarker: UUID
    ) throws(IcebergError) -> (bytes: [UInt8], manifests: [ManifestFile]) {
        let version = table.formatVersion
        var header = [
            "snapshot-id": String(snapshot.id), "format-version": String(version),
            "parent-snapshot-id": snapshot.parentID.map { String($0) } ?? "null",
        ]
        if version >= 2 { header["sequence-number"] = String(snapshot.sequenceNumber) }
        if version >= 3 { header["first-row-id"] = String(table.nextRowID) }
        var writer = try AvroRecordWriter(
            type: avroType(version: version), metadata: header, syncMarker: syncMarker)
        var (assigned, nextRowID) = ([ManifestFile](), table.nextRowID)
        for var manifest in manifests {
            try assignSequenceNumbers(to: &manifest, in: snapshot)
            if version >= 3, manifest.content == .data, manifest.firstRowID == nil {
                manifest.firstRowID = nextRowID
                nextRowID = try nextRowID.adding(count: manifest.added.rows)
                    .adding(count: manifest.existing.rows)
            }
            try writer.append(manifest)
            assigned.append(manifest)
        }
        if version >= 3 {
            (snapshot.firstRowID, snapshot.addedRows) = (
                table.nextRowID, nextRowID - table.nextRowID
            )
        }
        return (try writer.finish(), assigned)
    }

    private static func assignSequenceNumbers(
        to manifest: inout ManifestFile, in snapshot: Snapshot
    )
        throws(IcebergError)
    {
        guard manifest.sequenceNumber == ManifestFile.unassignedSequenceNumber else { return }
        guard manifest.addedSnapshotID == snapshot.id else {
            throw IcebergError("The manifest \(manifest.path) was written for another snapshot.")
        }
        manifest.sequenceNumber = snapshot.sequenceNumber
        if manifest.minSequenceNumber == ManifestFile.unassignedSequenceNumber {
            manifest.minSequenceNumber = snapshot.sequenceNumber
        }
    }

    private static func avroType(version: Int) -> AvroRecordType<ManifestFile> {
        let summary = AvroRecordType<ManifestFile.FieldSummary>(
            name: "r508",
            columns: [
                .required(509, "contains_null", "boolean") { .boolean($0.containsNull) },
                .optional(518, "contains_nan", "boolean") { $0.containsNaN.map(AvroValue.boolean) },
                .optional(510, "lower_bound", "bytes") { $0.lowerBound.map(AvroValue.bytes) },
                .optional(511, "upper_bound", "bytes") { $0.upperBound.map(AvroValue.bytes) },
            ])
        var columns: [AvroColumn<ManifestFile>] = []
        func add(since first: Int = 1, _ column: AvroColumn<ManifestFile>) {
            if version >= first { columns.append(column) }
        }
        add(.required(500, "manifest_path", "string") { .string($0.path) })
        add(.required(501, "manifest_length", "long") { .long($0.length) })
        add(.required(502, "partition_spec_id", "int") { .checkedInt($0.specID) })
        add(since: 2, .required(517, "content", "int") { .checkedInt($0.content.rawValue) })
        add(since: 2, .required(515, "sequence_number", "long") { .long($0.sequenceNumber) })
        add(since: 2, .required(516, "min_sequence_number", "long") { .long($0.minSequenceNumber) })
        add(.required(503, "added_snapshot_id", "long") { .long($0.addedSnapshotID) })
        add(.required(504, "added_files_count", "int") { .checkedInt($0.added.files) })
        add(.required(505, "existing_files_count", "int") { .checkedInt($0.existing.files) })
        add(.required(506, "deleted_files_count", "int") { .checkedInt($0.deleted.files) })
        add(.required(512, "added_rows_count", "long") { .long($0.added.rows) })
        add(.required(513, "existing_rows_count", "long") { .long($0.existing.rows) })
        add(.required(514, "deleted_rows_count", "long") { .long($0.deleted.rows) })
        add(
            .optional(507, "partitions", JSONValue.avroList(of: summary, elementID: 508)) {
                $0.partitions.map { .array($0.map(summary.value)) }
            })
        add(.optional(519, "key_metadata", "bytes") { $0.keyMetadata.map(AvroValue.bytes) })
        add(since: 3, .optional(520, "first_row_id", "long") { $0.firstRowID.map(AvroValue.long) })
        return AvroRecordType(name: "manifest_file", columns: columns)
    }

    private static func readManifest(
        _ fields: [AvroLayout.Field], from reader: inout AvroRecordReader
    ) throws(PayloadError) -> ManifestFile {
        var manifest = ManifestFile()
        for field in fields {
            let layout = field.layout
            switch field.id {
            case 500: manifest.path = try reader.string(layout).required(field)
            case 501: manifest.length = try reader.count(layout).required(field)
            case 502: manifest.specID = try reader.int(layout).required(field)
            case 517: manifest.content = try reader.code(layout)
            case 515: manifest.sequenceNumber = try reader.count(layout).required(field)
            case 516: manifest.minSequenceNumber = try reader.count(layout).required(field)
            case 503: manifest.addedSnapshotID = try reader.long(layout).required(field)
            case 504: manifest.added.files = try reader.int(layout).required(field)
            case 505: manifest.existing.files = try reader.int(layout).required(field)
            case 506: manifest.deleted.files = try reader.int(layout).required(field)
            case 512: manifest.added.rows = try reader.count(layout).required(field)
            case 513: manifest.existing.rows = try reader.count(layout).required(field)
            case 514: manifest.deleted.rows = try reader.count(layout).required(field)
            case 507: manifest.partitions = try reader.array(layout, element: readSummary)
            case 519: manifest.keyMetadata = try reader.bytes(layout)
            case 520: manifest.firstRowID = try reader.count(layout)
            default: try reader.skip(layout)
            }
        }
        guard min(manifest.added.files, manifest.existing.files, manifest.deleted.files) >= 0 else {
            throw PayloadError("The manifest \(manifest.path) has a negative number of files.")
        }
        return manifest
    }

    private static func readSummary(from reader: inout AvroRecordReader, layout: AvroLayout)
        throws(PayloadError) -> ManifestFile.FieldSummary?
    {
        var summary = ManifestFile.FieldSummary()
        let fields = try reader.fields(layout)
        try fields.require([509])
        for field in fields {
            switch field.id {
            case 509: summary.containsNull = try reader.boolean(field.layout).required(field)
            case 518: summary.containsNaN = try reader.boolean(field.layout)
            case 510: summary.lowerBound = try reader.bytes(field.layout)
            case 511: summary.upperBound = try reader.bytes(field.layout)
            default: try reader.skip(field.layout)
            }
        }
        return summary
    }
}
