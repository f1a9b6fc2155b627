internal import Bytes
internal import Compression
internal import ConnectAPI
internal import IcebergFormat
internal import Model
internal import ObjectAccess
internal import Platform
internal import Ports

/// The catalog in which a table is a directory of the warehouse, with the layout of Java's `HadoopCatalog`.
///
/// A commit is a create-only write of the next version. This is a compare-and-swap only because the name of a version
/// is never freed (docs/design/iceberg.md).
final class PathCatalog: Catalog {
    private typealias Version = MetadataDirectory.Version

    /// The maximum number of searches for the newest version, which other writers may empty before it is read.
    private static let loadAttemptsMax = 3
    private static let emptiedVersionsPerCommitMax = 128

    private let warehouse: String
    private let context: any PluginContext
    private let ownsTable: OwnershipTest
    private let io: ResolvingFileIO
    private let entropy = LinuxEntropy()
    private var isStoreChecked = false

    init(
        warehouse: String, properties: CatalogProperties, context: any PluginContext,
        ownsTable: @escaping OwnershipTest
    ) {
        self.warehouse = warehouse
        self.context = context
        self.ownsTable = ownsTable
        io = ResolvingFileIO(stores: FileStores(context: context)) { _ in properties }
    }

    func identity(of identifier: TableIdentifier) -> String {
        let path = location(of: identifier)
        // The schemes s3a and s3n name the same objects as s3.
        return path.hasPrefix("s3") ? "s3" + path.drop { $0 != ":" } : path
    }

    func loadTable(_ identifier: TableIdentifier) throws(ConnectError) -> LoadedTable? {
        let directory = try metadataDirectory(of: identifier)
        let hint = try directory.readHint()
        var start: Version?
        if let hint { start = try directory.find(hint) }
        if start == nil { start = try directory.highestListed() }
        guard let start else {
            guard let hint else { return nil }
            throw Self.damaged(directory, "has the version hint \(hint), but no version")
        }
        var version = start
        for _ in 0..<Self.loadAttemptsMax {
            version = try directory.newest(from: version)
            guard let metadata = try directory.read(version) else { continue }
            try checkLocation(of: metadata, identifier)
            if version != start { try checkPredecessor(of: version, metadata, in: directory) }
            if version.number != hint { try directory.writeHint(version) }
            return LoadedTable(
                identifier: identifier, metadata: metadata,
                metadataLocation: directory.location(of: version), io: io)
        }
        throw Self.damaged(directory, "ends with the empty version \(version.number)")
    }

    func createTable(_ identifier: TableIdentifier, as definition: TableDefinition)
        throws(ConnectError) -> LoadedTable
    {
        // Another engine may have deleted version 1 of an existing table.
        if let table = try loadTable(identifier) { return table }
        let metadata: TableMetadata
        do {
            metadata = try definition.metadata(
                location: location(of: identifier), uuid: .random(entropy.next), now: now)
        } catch {
            throw ConnectError(.config, "The table \(identifier) cannot be created. \(error)")
        }
        _ = try write(metadata, number: 1, in: metadataDirectory(of: identifier))
        guard let table = try loadTable(identifier) else { throw .droppedAtCreation(identifier) }
        return table
    }

    func commit(_ commit: TableCommit, to table: LoadedTable) throws(ConnectError) -> CommitResult {
        guard let base = table.metadataLocation?.pathSegments.last.flatMap(Version.init(name:))
        else { preconditionFailure("The table must have been loaded from this catalog.") }
        let metadata: TableMetadata
        do {
            metadata = try table.metadata.applying(
                commit, previousFile: table.metadataLocation, now: now)
        } catch {
            if error.kind == .conflict { return .conflict(error.description) }
            throw ConnectError(.failed, "The commit to \(table.identifier) is invalid. \(error)")
        }
        do throws(ConnectError) {
            let directory = try metadataDirectory(of: table.identifier)
            // A dropped table must not get a new version.
            guard try directory.find(base.number) != nil,
                let version = try write(metadata, number: base.number + 1, in: directory)
            else {
                // The existing version may be this commit's own, if the HTTP library has repeated the request.
                return .conflict("Version \(base.number) of \(table.identifier) is not the newest.")
            }
            try checkPredecessor(of: version, metadata, in: directory)
            try directory.writeHint(version)
            emptyOldVersions(before: version, metadata, of: table.identifier, in: directory)
            return .committed(
                LoadedTable(
                    identifier: table.identifier, metadata: metadata,
                    metadataLocation: directory.location(of: version), io: io))
        } catch {
            guard error.isRetriable else { throw error }
            return .notConfirmed(cause: error, isConflict: false)
        }
    }

    private var now: Timestamp { Timestamp(context.currentTimeMillis) }

    private func location(of identifier: TableIdentifier) -> String {
        ([warehouse] + identifier.namespace + [identifier.name]).joined(separator: "/")
    }

    private func metadataDirectory(of identifier: TableIdentifier) throws(ConnectError)
        -> MetadataDirectory
    {
        let names = identifier.namespace + [identifier.name]
        guard names.allSatisfy({ $0.pathSegments.count == 1 && !["", ".", ".."].contains($0) })
        else {
            throw ConnectError(
                .config, "The table name '\(identifier)' cannot be the name of a directory.",
                remedy: "Use a name without slashes.")
        }
        let location = location(of: identifier) + "/metadata"
        let (store, key) = try io.resolve(location)
        return MetadataDirectory(store: store, key: key, location: location)
    }

    /// Creates a version. Returns nil if a version with this number exists.
    private func write(_ metadata: TableMetadata, number: Int, in directory: MetadataDirectory)
        throws(ConnectError) -> Version?
    {
        try checkStore(directory)
        // All writers must compete for the same name, so the table's property selects it, as in Java.
        let usesGzip =
            metadata.properties["write.metadata.compression-codec"]?.lowercased() == "gzip"
        let version = Version(
            number: number, suffix: usesGzip ? Version.gzipSuffix : Version.plainSuffix)
        let otherSuffixes = Version.suffixes.filter { $0 != version.suffix }
        guard try directory.find(number, suffixes: otherSuffixes) == nil else { return nil }
        var bytes = SharedBytes(metadata.bytes)
        do { if usesGzip { bytes = try CompressionCodec.gzip.compress(bytes) } } catch {
            throw ConnectError(.failed, "The table metadata cannot be compressed: \(error).")
        }
        return try directory.store.writeIfAbsent(bytes, to: directory.key(of: version.name))
            ? version : nil
    }

    private func checkStore(_ directory: MetadataDirectory) throws(ConnectError) {
        guard !isStoreChecked else { return }
        let key = directory.key(of: CreateOnlyCheck.objectName)
        let outcome = try CreateOnlyCheck.run { () throws(ConnectError) in
            try directory.store.writeIfAbsent(.empty, to: key)
        }
        guard outcome == .honored else {
            throw ConnectError(
                .fatal,
                "The store of \(warehouse) ignores create-only writes, so one commit could overwrite another.",
                remedy: "Use a store that honors the header If-None-Match, or use a REST catalog.")
        }
        isStoreChecked = true
    }

    private func checkLocation(of metadata: TableMetadata, _ identifier: TableIdentifier)
        throws(ConnectError)
    {
        let path = location(of: identifier)
        guard try StorageLocation(metadata.location.withoutTrailingSlashes) == StorageLocation(path)
        else {
            throw ConnectError(
                .fatal,
                "The table in \(path) has the location \(metadata.location), so it was copied or moved, "
                    + "and still refers to the files of the original.",
                remedy:
                    "Set iceberg.catalog.warehouse to the original's warehouse, or use a new table."
            )
        }
    }

    /// Checks that a version continues its table. The hint names a version only after this check, because a frozen
    /// writer can create a version after someone else has deleted the files of its table.
    private func checkPredecessor(
        of version: Version, _ metadata: TableMetadata, in directory: MetadataDirectory
    ) throws(ConnectError) {
        guard let previous = try directory.find(version.number - 1) else {
            throw Self.damaged(directory, "lacks the version before \(version.name)")
        }
        guard let uuid = try directory.read(previous)?.uuid, uuid != metadata.uuid else { return }
        throw ConnectError(
            .fatal,
            "The file \(directory.location(of: version)) belongs to another table than the version before it, "
                + "because the table was dropped and created again during a commit.",
            remedy: "Delete that file, and restart the connector.")
    }

    /// Empties the versions that have left the metadata log, including those that an interrupted commit has skipped.
    private func emptyOldVersions(
        before version: Version, _ metadata: TableMetadata, of identifier: TableIdentifier,
        in directory: MetadataDirectory
    ) {
        let isEnabled = metadata.properties["write.metadata.delete-after-commit.enabled"]
            .map { $0.lowercased() == "true" }
        guard isEnabled ?? ownsTable(metadata, identity(of: identifier)) else { return }
        let numbers = stride(from: version.number - metadata.metadataLog.count - 1, to: 0, by: -1)
        do throws(ConnectError) {
            for number in numbers.prefix(Self.emptiedVersionsPerCommitMax) {
                guard try directory.empty(number) else { return }
            }
        } catch {
            guard error.kind != .interrupted else { return }
            context.log.warn("oldVersionNotEmptied", ["table": identifier, "cause": error])
        }
    }

    /// The error is retriable, because a concurrent deletion or commit can cause it for a moment.
    private static func damaged(_ directory: MetadataDirectory, _ problem: String) -> ConnectError {
        ConnectError(
            .retriable, "The directory \(directory.location) \(problem).",
            remedy: "If the error persists, restore the directory, or delete the whole table.")
    }
}
