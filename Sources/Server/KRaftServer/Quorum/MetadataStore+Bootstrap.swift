internal import Bytes
package import InternalRecords
internal import LogDirectories
internal import LogStorage
internal import Metadata
internal import Model
package import Ports

extension MetadataStore {
    /// Returns the bootstrap records that formatting stored for the first leader of a new cluster.
    ///
    /// Kafka 4.4 stores them in the snapshot at offset 0 (KIP-1170). Older versions and Martlet store them in
    /// `bootstrap.checkpoint`. Without either, the cluster starts at the default `metadata.version`.
    package static func bootstrapRecords(
        in logDirectory: String, on fileSystem: any FileSystem
    ) throws(MetadataStoreError) -> [MetadataRecord] {
        var stored = try initialSnapshotRecords(in: logDirectory, on: fileSystem)
        if stored == nil { stored = try bootstrapFileRecords(in: logDirectory, on: fileSystem) }
        let records =
            stored
            ?? BootstrapRecords.records(for: [
                (FeatureName.metadataVersion, MetadataVersion.defaultForNewCluster.level)
            ])
        if let unsupportedFeature = MetadataVersionCheck.unsupportedFeature(of: records) {
            throw .tooNew(path: logDirectory, unsupportedFeature: unsupportedFeature)
        }
        return records
    }

    /// Returns the metadata records of the snapshot at offset 0, or nil if it does not exist or has none.
    private static func initialSnapshotRecords(
        in logDirectory: String, on fileSystem: any FileSystem
    ) throws(MetadataStoreError) -> [MetadataRecord]? {
        let files = LogDirectories.SnapshotStore(in: logDirectory, on: fileSystem)
        let id = OffsetAndEpoch(offset: .zero, epoch: .zero)
        guard fileSystem.exists(files.path(id)) else { return nil }
        let records = try load(id, from: files).records
        return records.isEmpty ? nil : records
    }

    private static func bootstrapFileRecords(
        in logDirectory: String, on fileSystem: any FileSystem
    ) throws(MetadataStoreError) -> [MetadataRecord]? {
        let found: SharedBytes?
        do throws(LogError) {
            found = try LogDirectories.SnapshotStore.readBootstrap(in: logDirectory, on: fileSystem)
        } catch {
            throw .log(error)
        }
        guard let found else { return nil }
        do throws(MetadataBatchError) {
            let none = OffsetAndEpoch(offset: .zero, epoch: .zero)
            return try MetadataSnapshot(found, id: none, needsFooter: false).records
        } catch {
            throw .corrupt(
                path: "\(logDirectory)/\(LogDirectories.SnapshotStore.bootstrapName)",
                cause: "\(error)"
            )
        }
    }
}
