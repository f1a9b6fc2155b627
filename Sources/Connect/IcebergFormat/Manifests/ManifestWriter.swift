package import Model
internal import Parquet
internal import TextFormats

/// A writer of one manifest, whose files all have the same partition spec and are all data files or all delete files.
package struct ManifestWriter: Sendable {
    private let formatVersion: Int
    private let partitionType: [IcebergField]
    private var writer: AvroRecordWriter<ManifestEntry>
    private var manifest = ManifestFile()
    private var summaries: [ManifestFile.FieldSummary]
    private var minSequenceNumber: Int64?

    /// The size of the manifest so far. It is an overestimate, because the last block is not compressed yet.
    package var sizeInBytes: Int { writer.size }
    package var entryCount: Int { manifest.liveFileCount + manifest.deleted.files }

    /// Creates a writer for the snapshot `snapshotID`. `syncMarker` is a random ID that separates the Avro blocks.
    package init(
        table: TableMetadata, specID: Int, content: ManifestFile.Content, snapshotID: Int64,
        syncMarker: UUID
    ) throws(IcebergError) {
        guard content == .data || table.formatVersion >= 2 else {
            throw IcebergError(
                "A table of format version 1 cannot have delete files.", kind: .unsupported)
        }
        let spec = try table.requiredSpec(id: specID)
        let schema = table.schema(for: spec)
        formatVersion = table.formatVersion
        partitionType = try spec.partitionType(in: schema)
        var header = [
            "schema": schema.json.text(), "schema-id": String(schema.id),
            "partition-spec": spec.fieldsJSON.text(), "partition-spec-id": String(specID),
            "format-version": String(formatVersion),
        ]
        if formatVersion >= 2 { header["content"] = content == .data ? "data" : "deletes" }
        writer = try AvroRecordWriter(
            type: ManifestEntry.avroType(version: formatVersion, partitionType: partitionType),
            metadata: header, syncMarker: syncMarker)
        summaries = partitionType.map { _ in ManifestFile.FieldSummary(containsNaN: false) }
        (manifest.specID, manifest.content, manifest.addedSnapshotID) = (
            specID, content, snapshotID
        )
    }

    /// Adds a new file, which inherits its sequence numbers from the snapshot that commits the manifest.
    package mutating func add(_ file: DataFile) throws(IcebergError) {
        try append(
            ManifestEntry(
                status: .added, snapshotID: manifest.addedSnapshotID,
                sequenceNumber: ManifestFile.unassignedSequenceNumber, fileSequenceNumber: nil,
                file: file))
    }

    /// Copies a live entry of a committed manifest, with explicit sequence numbers and row IDs.
    package mutating func keep(_ entry: ManifestEntry) throws(IcebergError) {
        try copy(entry, as: .existing, snapshotID: entry.snapshotID)
        minSequenceNumber = min(minSequenceNumber ?? .max, entry.sequenceNumber)
    }

    /// Records that the snapshot removes the file of a live entry of a committed manifest.
    package mutating func delete(_ entry: ManifestEntry) throws(IcebergError) {
        try copy(entry, as: .deleted, snapshotID: manifest.addedSnapshotID)
    }

    /// Returns the contents of the manifest, and its description for a manifest list.
    package mutating func finish(path: String) throws(IcebergError) -> (
        bytes: [UInt8], manifest: ManifestFile
    ) {
        let bytes = try writer.finish()
        manifest.path = path
        manifest.length = Int64(bytes.count)
        manifest.sequenceNumber = ManifestFile.unassignedSequenceNumber
        manifest.minSequenceNumber = minSequenceNumber ?? ManifestFile.unassignedSequenceNumber
        manifest.partitions = summaries
        return (bytes, manifest)
    }

    private mutating func copy(
        _ entry: ManifestEntry, as status: ManifestEntry.Status, snapshotID: Int64
    ) throws(IcebergError) {
        guard entry.isLive, entry.sequenceNumber != ManifestFile.unassignedSequenceNumber else {
            throw IcebergError(
                "The entry of \(entry.file.path) cannot be copied, because it is deleted or not committed."
            )
        }
        var entry = entry
        (entry.status, entry.snapshotID) = (status, snapshotID)
        try append(entry)
    }

    private mutating func append(_ entry: ManifestEntry) throws(IcebergError) {
        var entry = entry
        let file = entry.file
        guard file.specID == manifest.specID, file.partition.values.count == partitionType.count,
            (file.content == .data) == (manifest.content == .data),
            !file.isDeletionVector || formatVersion >= 3
        else {
            throw IcebergError(
                "The file \(file.path) does not match the spec, the content or the format version of the manifest."
            )
        }
        entry.file.partition.values = zip(file.partition.values, partitionType).map {
            $0.promoted(to: $1.type)
        }
        try writer.append(entry)
        switch entry.status {
        case .added: try manifest.added.add(file)
        case .existing: try manifest.existing.add(file)
        case .deleted: try manifest.deleted.add(file)
        }
        for (index, value) in entry.file.partition.values.enumerated() {
            summaries[index].add(value, of: partitionType[index].type)
        }
    }
}

extension ManifestFile.Counts {
    fileprivate mutating func add(_ file: DataFile) throws(IcebergError) {
        rows = try rows.adding(count: file.recordCount)
        files += 1
    }
}

extension ManifestFile.FieldSummary {
    fileprivate mutating func add(_ value: ParquetValue, of type: IcebergType) {
        guard let bytes = SingleValue.encode(value) else {
            containsNull = true
            return
        }
        guard let lowerOrder = SingleValue.compare(bytes, lowerBound ?? bytes, as: type) else {
            containsNaN = true
            return
        }
        if lowerOrder <= 0 { lowerBound = bytes }
        if SingleValue.compare(bytes, upperBound ?? bytes, as: type) != -1 { upperBound = bytes }
    }
}
