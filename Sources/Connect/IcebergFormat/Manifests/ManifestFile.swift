/// A manifest, as a manifest list describes it (the specification's `manifest_file`).
package struct ManifestFile: Hashable, Sendable {
    package enum Content: Int, Sendable {
        case data, deletes
    }

    /// The number of entries with one status, and the sum of their record counts.
    package struct Counts: Hashable, Sendable {
        package var files = 0
        package var rows: Int64 = 0
    }

    /// The range of one partition field's values in a manifest. The bounds exclude null and NaN.
    package struct FieldSummary: Hashable, Sendable {
        package var containsNull = false
        package var containsNaN: Bool?
        package var lowerBound: [UInt8]?
        package var upperBound: [UInt8]?
    }

    /// The sequence number of a new manifest, until a manifest list assigns that of its snapshot.
    package static let unassignedSequenceNumber: Int64 = -1

    /// The full URI of the manifest.
    package var path = ""
    package var length: Int64 = 0
    package var specID = 0
    package var content = Content.data
    package var sequenceNumber: Int64 = 0
    /// The lowest data sequence number of the live entries.
    package var minSequenceNumber: Int64 = 0
    package var addedSnapshotID: Int64 = 0
    package var added = Counts()
    package var existing = Counts()
    package var deleted = Counts()
    package var partitions: [FieldSummary]?
    package var keyMetadata: [UInt8]?
    /// The first row ID that the manifest's data files inherit (format version 3).
    package var firstRowID: Int64?

    package var liveFileCount: Int { added.files + existing.files }
}

/// One record of a manifest, including the values that it inherits from the manifest list.
package struct ManifestEntry: Hashable, Sendable {
    package enum Status: Int, Sendable {
        case existing, added, deleted
    }

    package var status: Status
    /// The snapshot that added the file, or that removed it if the status is `deleted`.
    package var snapshotID: Int64
    /// The data sequence number, which decides the delete files that apply to a data file.
    package var sequenceNumber: Int64
    /// The sequence number of the snapshot that added the file. Early writers of format version 2 omitted it.
    package var fileSequenceNumber: Int64?
    package var file: DataFile

    package init(
        status: Status, snapshotID: Int64, sequenceNumber: Int64, fileSequenceNumber: Int64?,
        file: DataFile
    ) {
        self.status = status
        self.snapshotID = snapshotID
        self.sequenceNumber = sequenceNumber
        self.fileSequenceNumber = fileSequenceNumber
        self.file = file
    }

    /// True if the file belongs to the snapshots that list the manifest.
    package var isLive: Bool { status != .deleted }
}
