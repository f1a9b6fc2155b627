internal import Bytes
package import InternalRecords
internal import LogDirectories
internal import LogStorage
internal import Metadata
package import Model
package import Ports
internal import QuorumRecovery
internal import Records
package import ToolKit
internal import Wire

/// The implementation of `storage format`, which initializes a node's empty directories before its first start (Kafka's
/// `Formatter`).
///
/// All directories are validated before any is written, so a validation failure leaves the disk unchanged.
package struct StorageFormatter: Sendable {
    /// An initial voter of a dynamic quorum, which stores its voter set in the metadata log (KIP-853).
    package struct InitialController: Hashable, Sendable {
        package let id: BrokerID
        package let host: String
        package let port: UInt16
        package let directoryID: DirectoryID

        package init(id: BrokerID, host: String, port: UInt16, directoryID: DirectoryID) {
            self.id = id
            self.host = host
            self.port = port
            self.directoryID = directoryID
        }
    }

    package var clusterID: String
    package let nodeID: BrokerID
    /// The directories to format, without duplicates.
    package let directories: [String]
    package let metadataDirectory: String
    /// The name of the controller listener.
    package let controllerListener: String
    /// The initial voters. Empty if the voters are configured statically or discovered from an existing quorum.
    package let initialControllers: [InitialController]
    /// The initial feature levels, which become the first records of the metadata log.
    package let levels: [(name: String, level: Int16)]
    /// The SCRAM credentials that are available from the first start.
    var credentials: [UserScramCredentialRecord] = []
    package let ignoresFormatted: Bool
    /// The topics, configs and ACLs of a cluster that is restored from a backup.
    private var restoredRecords: [MetadataRecord] = []

    package init(
        clusterID: String, nodeID: BrokerID, directories: [String], metadataDirectory: String,
        controllerListener: String, initialControllers: [InitialController],
        levels: [(name: String, level: Int16)], credentials: [UserScramCredentialRecord] = [],
        ignoresFormatted: Bool
    ) {
        self.clusterID = clusterID
        self.nodeID = nodeID
        self.directories = directories
        self.metadataDirectory = metadataDirectory
        self.controllerListener = controllerListener
        self.initialControllers = initialControllers
        self.levels = levels
        self.credentials = credentials
        self.ignoresFormatted = ignoresFormatted
    }

    /// The role of a directory. The raw values match Kafka's output.
    enum DirectoryRole: String {
        case data = "data directory"
        case metadata = "metadata directory"
        case dynamicMetadata = "dynamic metadata directory"
        case dynamicVoter = "dynamic metadata voter directory"
    }

    func directoryRole(of directory: String) -> DirectoryRole {
        guard directory == metadataDirectory else { return .data }
        guard !initialControllers.isEmpty else { return .metadata }
        return initialControllers.contains { $0.id == nodeID } ? .dynamicVoter : .dynamicMetadata
    }

    // MARK: Formatting

    /// Formats the directories that are not formatted yet, and returns the lines to print.
    package func run(
        on fileSystem: any FileSystem, entropy: any RandomSource, now: Timestamp
    ) throws(ToolFailure) -> [String] {
        var empty: [String] = []
        for directory in directories.sorted() {
            guard let found = try properties(of: directory, on: fileSystem) else {
                empty.append(directory)
                continue
            }
            if let stored = found.clusterID, stored != clusterID,
                stored == MetaProperties.normalizedClusterID(clusterID)
            {
                var formatter = self
                formatter.clusterID = stored
                let notice =
                    "Kafka has stored the cluster ID \(clusterID) as \(stored). Format new nodes with the stored ID."
                return try [notice] + formatter.run(on: fileSystem, entropy: entropy, now: now)
            }
            if let mismatch = found.mismatch(
                clusterID: clusterID, nodeID: nodeID, in: directory)
            {
                throw .failed(mismatch)
            }
            guard ignoresFormatted else {
                throw .failed(
                    "Log directory \(directory) is already formatted. Use --ignore-formatted to "
                        + "ignore this directory and format the others.")
            }
        }
        guard !empty.isEmpty else { return ["All of the log directories are already formatted."] }
        for directory in empty {
            try rejectFormattedSubdirectories(of: directory, on: fileSystem)
            do { try LogDirectory.checkFreeSpace(at: directory, on: fileSystem) } catch {
                throw .failed("\(directory) cannot be formatted: \(error)")
            }
        }
        var lines = ["Bootstrap metadata: \(bootstrapText)"]
        for directory in empty {
            let directoryRole = directoryRole(of: directory)
            lines.append(
                "Formatting \(directoryRole.rawValue) \(directory) with metadata.version "
                    + "\(MetadataVersionName.text(metadataVersion)).")
            do {
                try format(directory, directoryRole, on: fileSystem, entropy: entropy, now: now)
            } catch {
                throw .failed("\(directory) cannot be formatted: \(error)")
            }
        }
        return lines
    }

    /// Throws if `directory` is the parent of another node's log directory. The node would otherwise start without the
    /// data in that subdirectory, or take the subdirectory for a stray log.
    private func rejectFormattedSubdirectories(
        of directory: String, on fileSystem: any FileSystem
    ) throws(ToolFailure) {
        guard fileSystem.exists(directory) else { return }
        let children: [DirectoryEntry]
        do { children = try fileSystem.list(directory) } catch {
            throw .failed("\(directory) cannot be formatted: \(error)")
        }
        let formatted = children.map { PathName.join(directory, $0.name) }.filter {
            !directories.contains($0)
                && fileSystem.exists(PathName.join($0, MetaProperties.fileName))
        }
        guard !formatted.isEmpty else { return }
        throw .failed(
            "\(directory) is not formatted, but a subdirectory has the data of a Kafka node. Nothing was "
                + "changed. Set log.dirs (KAFKA_LOG_DIRS in a container) to \(formatted.joined(separator: ",")). "
                + "To abandon that data instead, move it out of \(directory).")
    }

    /// Formats directories that a restore has filled. The controller writes `records` at the cluster's first start.
    ///
    /// The metadata directory is formatted last, because a node can start as soon as that directory is formatted.
    package func completeRestore(
        with records: [MetadataRecord], on fileSystem: any FileSystem, entropy: any RandomSource,
        now: Timestamp
    ) throws {
        var formatter = self
        formatter.restoredRecords = records
        for directory in directories.filter({ $0 != metadataDirectory }) + [metadataDirectory] {
            try formatter.format(
                directory, directoryRole(of: directory), on: fileSystem, entropy: entropy, now: now)
        }
    }

    private func properties(
        of directory: String, on fileSystem: any FileSystem
    ) throws(ToolFailure) -> MetaProperties? {
        do { return try MetaProperties.read(in: directory, on: fileSystem) } catch {
            throw .failed(
                "\(directory) cannot be used: \(error). Repair the file, or correct the permissions. A start on "
                    + "another directory would abandon the records in this directory.")
        }
    }

    /// Formats one directory. `meta.properties` is written last, so its presence shows that formatting completed.
    private func format(
        _ directory: String, _ directoryRole: DirectoryRole, on fileSystem: any FileSystem,
        entropy: any RandomSource, now: Timestamp
    ) throws {
        try fileSystem.createDirectory(directory, withParents: true)
        try SnapshotStore.writeBootstrap(bootstrap(now: now), in: directory, on: fileSystem)
        var id = DirectoryID(UUID.random { entropy.next() })
        switch directoryRole {
        case .data, .metadata: break
        case .dynamicVoter, .dynamicMetadata:
            if let own = initialControllers.first(where: { $0.id == nodeID }) {
                id = own.directoryID
            }
            let snapshot = OffsetAndEpoch(offset: .zero, epoch: .zero)
            let store = SnapshotStore(in: directory, on: fileSystem)
            var writer = try store.create(snapshot)
            try writer.append(voters(now: now))
            try writer.freeze()
        }
        let properties = MetaProperties(clusterID: clusterID, nodeID: nodeID, directoryID: id)
        try properties.write(in: directory, on: fileSystem, now: now)
    }

    // MARK: Bootstrap snapshots

    private var metadataVersion: Int16 {
        levels.first { $0.name == FeatureName.metadataVersion }?.level
            ?? MetadataVersion.defaultForNewCluster.level
    }

    /// The feature levels to write as records, with `metadata.version` first. `kraft.version` and features at level 0
    /// are omitted.
    private var bootstrapLevels: [(name: String, level: Int16)] {
        levels.filter { $0.name != FeatureName.kraftVersion && $0.level > 0 }
    }

    private var bootstrapText: String {
        let records = bootstrapLevels.map { name, level in
            "ApiMessageAndVersion(FeatureLevelRecord(name='\(name)', featureLevel=\(level)) "
                + "at version 0)"
        }
        return "BootstrapMetadata(records=[\(records.joined(separator: ", "))], "
            + "metadataVersionLevel=\(metadataVersion), source='format command')"
    }

    /// Returns the content of `bootstrap.checkpoint`: the cluster's first metadata records in snapshot format.
    func bootstrap(now: Timestamp) throws -> SharedBytes {
        var writer = ByteWriter(capacity: 1024)
        let encoder = SnapshotEncoder(epoch: .zero, now: now)
        writer.bytes(try encoder.controlBatch([(.snapshotHeader, SnapshotHeaderRecord())], at: 0))
        let records =
            BootstrapRecords.records(for: bootstrapLevels)
            + credentials.map { MetadataRecord.userScramCredential($0) } + restoredRecords
        let versions = MetadataRecordVersions(metadata: MetadataVersion(metadataVersion))
        writer.bytes(try encoder.batches(of: records, in: versions, at: 1))
        let end = Int64(records.count) + 1
        writer.bytes(try encoder.controlBatch([(.snapshotFooter, SnapshotFooterRecord())], at: end))
        return writer.finish()
    }

    /// Returns the initial snapshot of a dynamic quorum, which holds `kraft.version` and the voter set.
    func voters(now: Timestamp) throws -> SharedBytes {
        let voters = initialControllers.map { controller in
            SnapshotEncoder.voter(
                ReplicaKey(controller.id, controller.directoryID),
                at: Endpoint(
                    listener: controllerListener, host: controller.host, port: controller.port))
        }
        return try SnapshotEncoder(epoch: .zero, now: now).snapshot(voters: voters)
    }
}
