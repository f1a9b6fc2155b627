internal import IcebergCore
internal import IcebergFormat
internal import Model

/// The new manifests of one spec and one content type (Java's `RollingManifestWriter`).
struct ManifestOutput {
    private let files: TableFiles
    private let group: ManifestPlan.Group
    private let snapshotID: Int64
    /// True if the snapshot merges manifests or compacts files.
    private let readsBack: Bool
    private var writer: ManifestWriter?
    private var written: [ManifestFile] = []

    init(in files: TableFiles, group: ManifestPlan.Group, snapshotID: Int64, readsBack: Bool) {
        (self.files, self.group, self.snapshotID) = (files, group, snapshotID)
        self.readsBack = readsBack
    }

    /// Calls `addEntry` with the open manifest, and writes the manifest if it is full.
    mutating func append(_ addEntry: (inout ManifestWriter) throws -> Void) throws {
        var open =
            try writer.take()
            ?? ManifestWriter(
                table: files.metadata, specID: group.specID, content: group.content,
                snapshotID: snapshotID, syncMarker: .random(files.environment.random))
        try addEntry(&open)
        if open.entryCount < ManifestPlan.entriesMax, open.sizeInBytes < ManifestPlan.bytesMax {
            writer = open
        } else {
            try write(&open)
        }
    }

    mutating func finish() throws -> [ManifestFile] {
        if var open = writer.take() { try write(&open) }
        return written
    }

    private mutating func write(_ writer: inout ManifestWriter) throws {
        let (bytes, manifest) = try writer.finish(path: files.newLocation(.manifest))
        try files.write(bytes, to: manifest.path)
        if readsBack || manifest.existing.files > 0 {
            // The manifest replaces committed manifests. The reader throws if an entry is missing or malformed.
            var listed = manifest
            listed.sequenceNumber = files.metadata.nextSequenceNumber
            try files.forEachLiveEntry(in: listed, metrics: .noColumns) { _ in }
        }
        written.append(manifest)
    }
}
