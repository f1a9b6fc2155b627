internal import Bytes
internal import Configuration
internal import InternalRecords
internal import LogStorage
internal import Model
internal import Ports
internal import Telemetry

/// A log that was found on disk, on its way to its loop.
struct FoundLog {
    let key: PartitionKey
    let log: PartitionLog
    let directory: LogDirectoryHandle
    let highWatermark: Offset
    /// A copy on its way into `directory`, of a log in another.
    var isFuture = false
    /// Another directory has a log of that name too.
    var isTwin = false
}

/// What of the node's directories is opened before the loops run: the metadata log, and what formatting laid down. The
/// logs of partitions follow (`LogLoading`).
final class NodeStorage {
    let clusterID: String
    let metadata: MetadataStore
    /// Identity of the directory that holds the metadata log.
    let metadataID: DirectoryID
    /// What formatting laid down for a new cluster.
    let bootstrap: [MetadataRecord]

    private init(
        clusterID: String, metadata: MetadataStore, metadataID: DirectoryID,
        bootstrap: [MetadataRecord]
    ) {
        self.clusterID = clusterID
        self.metadata = metadata
        self.metadataID = metadataID
        self.bootstrap = bootstrap
    }

    /// Keeps room for the metadata log in its directory. On a disk that is full already, what an earlier run
    /// kept is given up at once: opening logs may have to write.
    private static func keepRoom(
        in home: OpenDirectory, _ all: [LogDirectoryHandle], _ fileSystem: any FileSystem,
        _ log: Log
    ) throws(FileError) {
        let path = home.directory.path
        let volume = try fileSystem.volume(of: path)
        let neighbours = all.filter { handle in
            do throws(FileError) {
                return try fileSystem.volume(of: handle.path) == volume
            } catch {
                // It may be one.
                return true
            }
        }
        let reserve = try DiskReserve(in: path, on: fileSystem) {
            for handle in neighbours where handle.noteFull() {
                log.error(
                    "diskFull", ["directory": handle.path, "cause": "no room for the metadata log"])
            }
        }
        home.handle.reserve = reserve
        do throws(FileError) {
            try reserve.take()
            if try fileSystem.freeBytes(at: path) < LogDirectoryHandle.roomMin {
                _ = try reserve.release()
            }
        } catch {
            guard error.kind == .noSpace else { throw error }
            home.handle.noteFull()
            log.error("diskFull", ["directory": path, "cause": error])
        }
    }

    /// Opens the metadata log of what was checked.
    static func open(
        _ checked: CheckedStorage, world: World, log: Log
    ) throws(StartError) -> NodeStorage {
        let configuration = checked.configuration
        guard
            let home = checked.directories.first(where: {
                $0.directory.path == configuration.metadataDirectory
            })
        else { preconditionFailure("a node does not start without its metadata directory") }
        do throws(FileError) {
            try keepRoom(in: home, checked.directories.map(\.handle), world.fileSystem, log)
        } catch {
            throw StartError(LogDirectory.remedy(for: .file(error), at: home.directory.path))
        }
        do throws(MetadataStoreError) {
            let metadata = try MetadataStore.open(
                in: home.directory.path, configuration, on: world.fileSystem,
                now: world.dataLoops[0].wallTime)
            metadata.reserve = home.handle.reserve
            let opening = metadata.log.opening
            if opening.bytesCutOff > 0 || opening.segmentsRemoved > 0 {
                // The end of a write that a power cut tore is as usual; anything more is damage, which one of several
                // controllers gets again from the others.
                log.warn(
                    "metadataLogCut",
                    [
                        "logEnd": metadata.log.logEndOffset.rawValue,
                        "bytesCutOff": opening.bytesCutOff,
                        "segmentsRemoved": opening.segmentsRemoved,
                        "fault": opening.fault ?? "none",
                    ])
            }
            if metadata.forgotten.isThere, configuration.isController {
                log.warn(
                    "metadataForgotten",
                    [
                        "logEnd": metadata.log.logEndOffset.rawValue,
                        "cause": metadata.forgotten.meaning,
                    ])
            }
            return NodeStorage(
                clusterID: checked.clusterID, metadata: metadata, metadataID: home.handle.id,
                bootstrap: try MetadataStore.bootstrapRecords(
                    in: home.directory.path, on: world.fileSystem))
        } catch {
            throw StartError(error.description)
        }
    }
}
