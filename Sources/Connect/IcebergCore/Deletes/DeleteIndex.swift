internal import IcebergFormat

/// A data file with the position delete files and deletion vectors that apply to it (Java's `FileScanTask`).
package struct FileWithDeletes: Sendable {
    package let data: LiveFile
    package fileprivate(set) var deletes: [LiveFile] = []

    /// The delete files that a reader applies. A deletion vector supersedes all position delete files.
    package var effectiveDeletes: [LiveFile] {
        let vectors = deletes.filter(\.file.isDeletionVector)
        return vectors.isEmpty ? deletes : vectors
    }

    /// The delete files that name only this data file. Removing any other delete file would restore deleted rows.
    package var exclusiveDeletes: [LiveFile] { deletes.filter { $0.file.soleDataFile != nil } }

    /// Returns true if `other` is the same data file with the same delete files, possibly in other manifests.
    package func hasSameFiles(as other: FileWithDeletes) -> Bool {
        func identities(_ files: [LiveFile]) -> Set<FileIdentity> {
            Set(files.map { FileIdentity($0.file) })
        }
        return identities([data] + deletes) == identities([other.data] + other.deletes)
    }
}

/// The assignment of a snapshot's delete files to some of its data files (specification, "Scan Planning").
package struct DeleteIndex: Sendable {
    package private(set) var files: [FileWithDeletes]
    package private(set) var hasEqualityDeletes = false
    private var indexesByPath: [String: [Int]] = [:]
    private var indexesByPartition: [SpecPartition: [Int]] = [:]

    package init(dataFiles: [LiveFile]) {
        files = dataFiles.map { FileWithDeletes(data: $0) }
        for (index, data) in dataFiles.enumerated() {
            indexesByPath[data.file.path, default: []].append(index)
            indexesByPartition[SpecPartition(data.file), default: []].append(index)
        }
    }

    /// Adds a live delete file, which must have the metrics of the column `file_path`.
    package mutating func add(_ delete: LiveFile) {
        guard delete.file.content != .equalityDeletes else {
            hasEqualityDeletes = true
            return
        }
        let indexes =
            if let path = delete.file.soleDataFile { indexesByPath[path] } else {
                indexesByPartition[SpecPartition(delete.file)]
            }
        for index in indexes ?? [] where files[index].data.sequenceNumber <= delete.sequenceNumber {
            files[index].deletes.append(delete)
        }
    }
}

/// A partition together with its spec. Equal tuples of two specs are different partitions.
struct SpecPartition: Hashable, Sendable {
    private let specID: Int
    private let partition: PartitionTuple

    init(_ file: DataFile) { (specID, partition) = (file.specID, file.partition) }
}

extension DataFile {
    /// The path of the only data file to which this delete file can apply, or nil if there may be several.
    var soleDataFile: String? {
        if let referencedDataFile { return referencedDataFile }
        guard let paths = metrics[IcebergField.deletedFilePath.id], let lower = paths.lowerBound,
            lower == paths.upperBound
        else { return nil }
        return String(validating: lower, as: UTF8.self)
    }
}
