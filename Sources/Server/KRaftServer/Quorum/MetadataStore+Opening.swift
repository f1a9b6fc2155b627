package import Configuration
internal import LogStorage
package import Model
package import Ports
internal import Raft

extension MetadataStore {
    /// Opens the node's metadata store. If the log is corrupt in the middle, a controller truncates it there, fetches
    /// the rest from the other voters, and does not vote until it has caught up. A sole voter has no other copy and
    /// fails to start.
    package static func open(
        in directory: String, _ configuration: NodeConfiguration, on fileSystem: any FileSystem,
        now: Timestamp
    ) throws(MetadataStoreError) -> MetadataStore {
        var segments = LogConfiguration.metadata(configuration)
        func open() throws(MetadataStoreError) -> MetadataStore {
            try MetadataStore(
                directory: directory, segments: segments, fileSystem: fileSystem, now: now)
        }
        segments.isOnlyCopy = configuration.isController
        do throws(MetadataStoreError) {
            return try open()
        } catch .log(.midLogCorruption(let corruption)) {
            let files = LogStorage.SnapshotStore(in: directory, on: fileSystem)
            guard try voters(configuration, files) != [configuration.nodeID] else {
                throw .corruptLog(corruption)
            }
            do throws(FileError) {
                try DataLossMarker(in: directory, on: fileSystem).write()
            } catch {
                throw .log(.file(error))
            }
        } catch {
            throw error
        }
        segments.isOnlyCopy = false
        return try open()
    }

    /// Returns the voters from the newest snapshot, or else from the static configuration, without reading the log.
    private static func voters(
        _ configuration: NodeConfiguration, _ files: LogStorage.SnapshotStore
    ) throws(MetadataStoreError) -> [BrokerID] {
        let newest: OffsetAndEpoch?
        do throws(LogError) {
            newest = try files.list().last
        } catch {
            throw .log(error)
        }
        let snapshot = try newest.map { id throws(MetadataStoreError) in try load(id, from: files) }
        return snapshot?.membership.voters?.voters.map(\.key.id)
            ?? configuration.staticVoters.map(\.id)
    }
}
