internal import Bytes
internal import Configuration
internal import Health
package import LogDirectories
package import LogStorage
internal import Model
internal import Ports
internal import Raft
package import ServerCore

/// An error in opening or reading the metadata directory.
package enum MetadataStoreError: Error, CustomStringConvertible {
    case log(LogError)
    case corrupt(path: String, cause: String)
    case tooNew(path: String, unsupportedFeature: String)
    /// The metadata log of the quorum's only controller has lost synced records. The string describes the damage.
    case lostRecords(String)

    package var description: String {
        switch self {
        case .log(let error): error.description
        case .corrupt(let path, let cause):
            "\(path) is corrupt: \(cause). If the other controllers are healthy, move the directory "
                + "away and format this node again. The node then fetches the metadata from them, but "
                + "abandons all records in that log directory. Otherwise, restore the directory from a backup."
        case .lostRecords(let damage):
            "\(damage). No other controller has these records. Restore the directory from a backup. "
                + "\(Remedy.acceptMetadataLoss)"
        case .tooNew(let path, let unsupportedFeature):
            "\(path) was written by a newer version: \(unsupportedFeature). Start this node with that version."
        }
    }
}

/// The files of `__cluster_metadata-0`: the log, the `quorum-state` file and the snapshots.
package final class MetadataStore {
    let fileSystem: any FileSystem
    /// The log directory that contains the metadata log.
    package let logDirectory: String
    package let log: PartitionLog
    /// The snapshots and the `quorum-state` file. Safe to use from any thread.
    let files: LogDirectories.SnapshotStore
    /// The wall-clock time at which the store was opened.
    let openedAt: Timestamp
    package let dataLossMarker: DataLossMarker
    let newVoterMarker: NewVoterMarker
    /// The high watermark of the metadata log, as checkpointed before this startup. Each log directory has its own
    /// checkpoint file, and the highest offset in these files is used.
    ///
    /// The value is zero if the metadata log now ends below the checkpointed offset, for example because the log was
    /// restored from an old disk snapshot.
    var checkpointedEnd = Offset.zero
    /// The disk space reserved for the metadata log.
    package var reserve: DiskReserve?
    /// The writer of the snapshot that is being downloaded from the leader, if any.
    private var download: SnapshotWriter?
    /// The size in bytes that the last failed snapshot download reached. A retry starts only if that much space is
    /// free.
    var requiredFreeBytes: Int64 = 0

    package var directory: String { files.directory }

    init(
        directory logDirectory: String, segments: LogConfiguration = .metadata,
        fileSystem: any FileSystem, now: Timestamp
    ) throws(MetadataStoreError) {
        self.fileSystem = fileSystem
        self.logDirectory = logDirectory
        files = LogDirectories.SnapshotStore(in: logDirectory, on: fileSystem)
        dataLossMarker = DataLossMarker(in: logDirectory, on: fileSystem)
        openedAt = now
        let salvage = SalvagePolicy(
            store: SetAsideStore(in: logDirectory, on: fileSystem), keepsCorruptRanges: false)
        newVoterMarker = NewVoterMarker(in: logDirectory, on: fileSystem)
        do throws(LogError) {
            log = try PartitionLog.open(
                .metadata, topicID: .metadata, in: files.directory, configuration: segments,
                salvage: salvage,
                on: fileSystem, now: now)
            // Clear the flag with which `PartitionLog` marks a loss of records. The metadata log does not use that
            // flag, because the `DataLossMarker` file serves the same purpose.
            try log.clearLoss()
            // Flush the recovered log, because elections must be based on durable data.
            try log.flush()
            try files.removeLeftoverFiles()
        } catch {
            throw .log(error)
        }
    }

    /// Runs `write`. If the disk is full, releases the disk space reserved for the metadata log and retries.
    func withReserve<Result>(_ write: () throws(LogError) -> Result) throws(LogError) -> Result {
        guard let reserve else { return try write() }
        return try reserve.withFallback(write)
    }

    /// Reads the last persisted term and vote from `quorum-state`.
    func storedElection() throws(MetadataStoreError) -> ElectionState {
        try Self.storedElection(in: files)
    }

    static func storedElection(
        in files: LogDirectories.SnapshotStore
    ) throws(MetadataStoreError) -> ElectionState {
        let found: SharedBytes?
        do throws(LogError) {
            found = try files.readQuorumState()
        } catch {
            throw .log(error)
        }
        guard let found else { return .initial }
        let path = "\(files.directory)/quorum-state"
        guard let text = found.utf8 else {
            throw .corrupt(path: path, cause: "the file is not valid UTF-8")
        }
        do throws(ElectionState.FileError) {
            return try ElectionState(decoding: text)
        } catch {
            throw .corrupt(path: path, cause: "\(error)")
        }
    }
}

// MARK: - Snapshots

extension MetadataStore {
    /// Returns the IDs of the snapshots on disk, oldest first.
    func snapshots() throws(MetadataStoreError) -> [OffsetAndEpoch] {
        do throws(LogError) {
            return try files.list()
        } catch {
            throw .log(error)
        }
    }

    /// Returns the size of a snapshot file in bytes.
    func size(of id: OffsetAndEpoch) throws(MetadataStoreError) -> Int64 {
        do throws(LogError) {
            let reader = try Self.reader(of: id, in: files)
            defer { reader.file.close() }
            return reader.size
        } catch {
            throw .log(error)
        }
    }

    func load(_ id: OffsetAndEpoch) throws(MetadataStoreError) -> MetadataSnapshot {
        try Self.load(id, from: files)
    }

    static func load(
        _ id: OffsetAndEpoch, from files: LogDirectories.SnapshotStore
    ) throws(MetadataStoreError) -> MetadataSnapshot {
        let bytes: SharedBytes
        do throws(LogError) {
            bytes = try contents(of: id, in: files)
        } catch {
            throw .log(error)
        }
        do throws(MetadataBatchError) {
            return try MetadataSnapshot(bytes, id: id)
        } catch {
            throw .corrupt(path: files.path(id), cause: "\(error)")
        }
    }

    /// Returns the snapshots from which a node loads a log that starts at `logStart`: the newest snapshot, and the
    /// oldest snapshot within the log's range. Returns nil if the log needs no snapshot and has none.
    ///
    /// - Throws: `.corrupt` if no snapshot covers the offsets below `logStart`.
    static func startingSnapshots(
        among ids: [OffsetAndEpoch], logStart: Offset, in directory: String
    ) throws(MetadataStoreError) -> (oldest: OffsetAndEpoch, newest: OffsetAndEpoch)? {
        guard logStart <= ids.last?.offset ?? .zero else {
            throw .corrupt(
                path: directory,
                cause:
                    "the log starts at \(logStart.rawValue), and no snapshot covers the earlier offsets"
            )
        }
        guard let newest = ids.last, newest.offset > .zero else { return nil }
        return (ids.first { $0.offset > .zero && $0.offset >= logStart } ?? newest, newest)
    }

    /// Reads a whole snapshot file. Throws if it is missing.
    static func contents(
        of id: OffsetAndEpoch, in files: LogDirectories.SnapshotStore
    ) throws(LogError) -> SharedBytes {
        let reader = try reader(of: id, in: files)
        defer { reader.file.close() }
        return try reader.read(at: 0, count: Int(reader.size))
    }

    /// Opens a snapshot that is expected to exist. Throws if it is missing.
    static func reader(
        of id: OffsetAndEpoch, in files: LogDirectories.SnapshotStore
    ) throws(LogError) -> SnapshotReader {
        guard let reader = try files.open(id) else {
            throw .file(
                FileError(
                    .notFound, operation: "open", path: files.path(id),
                    reason: "the file was deleted"))
        }
        return reader
    }

    /// Writes a snapshot durably and returns its size. Blocks on disk I/O, so it must run on the flusher thread.
    static func write(
        _ snapshot: MetadataSnapshot, to files: LogDirectories.SnapshotStore
    ) throws(LogError) -> Int64 {
        var writer = try files.create(snapshot.id)
        do throws(LogError) {
            for batch in snapshot.batches() { try writer.append(batch) }
            try writer.freeze()
        } catch {
            // Delete the partial file, because the next attempt uses a different name.
            try writer.discard()
            throw error
        }
        return writer.size
    }
}

// MARK: - Snapshot downloads

extension MetadataStore {
    func beginDownload(_ id: OffsetAndEpoch) throws(LogError) {
        try abandonDownload()
        try checkFreeSpace()
        let files = files
        download = try withReserve { () throws(LogError) in try files.create(id) }
    }

    func writeDownload(_ bytes: SharedBytes, at position: Int64) throws(LogError) {
        precondition(position == download?.size, "snapshot chunks must be written in order")
        requiredFreeBytes = position + Int64(bytes.count)
        _ = try withReserve { () throws(LogError) in try download?.append(bytes) }
    }

    private func checkFreeSpace() throws(LogError) {
        guard requiredFreeBytes > 0 else { return }
        do throws(FileError) {
            let free = try fileSystem.freeBytes(at: logDirectory)
            guard free < requiredFreeBytes else { return }
            throw FileError(
                .noSpace, operation: "write", path: directory,
                reason: "\(free) bytes are free, but the snapshot needs \(requiredFreeBytes)")
        } catch {
            throw .file(error)
        }
    }

    /// True while a snapshot download is in progress. A download may have been abandoned because the disk was full.
    var isDownloading: Bool { download != nil }

    func abandonDownload() throws(LogError) {
        defer { download = nil }
        try download?.discard()
    }

    /// Ends a completed snapshot download and returns its writer.
    func finishDownload() -> SnapshotWriter {
        guard let received = download else {
            preconditionFailure("no snapshot download is in progress")
        }
        download = nil
        return received
    }

    /// Validates a downloaded snapshot and makes it durable under its final name, or deletes it if it is invalid.
    /// Blocks on disk I/O, so it must run on the flusher thread.
    static func install(
        _ received: SnapshotWriter, from files: LogDirectories.SnapshotStore
    ) throws(MetadataStoreError) -> MetadataSnapshot {
        do throws(LogError) {
            let bytes = try received.contents()
            let snapshot: MetadataSnapshot
            do throws(MetadataBatchError) {
                snapshot = try MetadataSnapshot(bytes, id: received.id)
            } catch {
                try received.discard()
                throw LogError.corruptFile(path: files.path(received.id), reason: "\(error)")
            }
            do throws(LogError) {
                try received.freeze()
            } catch {
                try received.discard()
                throw error
            }
            return snapshot
        } catch .corruptFile(let path, let reason) {
            throw .corrupt(path: path, cause: reason)
        } catch {
            throw .log(error)
        }
    }
}

extension LogConfiguration {
    /// The configuration of the metadata log. Time-based retention is off, because snapshots determine what is deleted.
    static var metadata: LogConfiguration {
        var configuration = LogConfiguration()
        configuration.tracksProducers = false
        configuration.retentionAge = nil
        return configuration
    }

    static func metadata(_ node: NodeConfiguration) -> LogConfiguration {
        var configuration = metadata
        configuration.segmentBytes = node.metadataSegmentBytes
        configuration.segmentAge = node.settings.duration("metadata.log.segment.ms")
        return configuration
    }
}
