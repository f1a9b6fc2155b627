package import IcebergFormat

/// A data file or a delete file of a snapshot, with the manifest that lists it. Its metrics may be incomplete.
package struct LiveFile: Hashable, Sendable {
    package let file: DataFile
    /// The data sequence number.
    package let sequenceNumber: Int64
    package let manifestPath: String

    package init(_ entry: ManifestEntry, in manifest: ManifestFile) {
        (file, sequenceNumber, manifestPath) = (entry.file, entry.sequenceNumber, manifest.path)
    }
}

/// The identity of a file in a snapshot. Several deletion vectors can have the same path.
package struct FileIdentity: Hashable, Sendable {
    private let path: String
    private let contentOffset: Int64?

    package init(_ file: DataFile) { (path, contentOffset) = (file.path, file.contentOffset) }
}

/// The difference between a new snapshot and its parent. The default value describes an empty snapshot.
package struct FileChanges: Sendable {
    /// The new data files and delete files.
    package var added: [DataFile]
    /// The files to remove, which must have been found in the parent.
    package var removed: [LiveFile]
    /// True if the snapshot removes all files of the parent, as a truncate event requires.
    package var removesAllFiles: Bool
    /// True if the added files have exactly the rows of the removed files.
    package var isRewrite = false

    package init(added: [DataFile] = [], removed: [LiveFile] = [], removesAllFiles: Bool = false) {
        (self.added, self.removed, self.removesAllFiles) = (added, removed, removesAllFiles)
    }

    /// The snapshot's operation. Other engines look for conflicts with deleted rows only in an `overwrite` or a
    /// `delete`, and some of their checks skip a `delete`.
    package var operation: Snapshot.Operation {
        if isRewrite { return .replace }
        let deletesRows =
            removesAllFiles || !removed.isEmpty || added.contains { $0.content != .data }
        return deletesRows ? .overwrite : .append
    }
}
