public import Model
public import Ports

/// One directory of `log.dirs`. It holds the directory's exclusive lock, lists its logs, and reads and writes its
/// checkpoint files.
///
/// The caller decides when and on which thread to call the methods. All of them may block on disk I/O.
public final class LogDirectory: Sendable {
    /// The name of the file in which a broker stores its registration.
    public static let registrationFileName = ".martlet_registration"
    /// The name of the directory's journal.
    static let journalFileName = "martlet.journal"

    public let path: String
    public let fileSystem: any FileSystem
    private let lock: any DirectoryLock

    /// Locks the directory for this process. Throws `.file` with kind `locked` if another process uses it, or with kind
    /// `notFound` if it does not exist.
    public init(_ path: String, on fileSystem: any FileSystem) throws(LogError) {
        self.path = path
        self.fileSystem = fileSystem
        lock = try onDisk { () throws(FileError) in try fileSystem.lock(path) }
    }

    public var kafkaGuard: KafkaGuard { KafkaGuard(in: path, on: fileSystem) }

    /// Releases the directory lock.
    public func release() { lock.release() }

    /// The minimum free disk space that a log directory needs, in bytes. With less, a node could not even persist
    /// leader changes.
    private static let minFreeBytes: Int64 = 1 << 16

    /// Throws `.file` with kind `noSpace` if the disk is full. Call this before the first write. `path` and its parents
    /// need not exist yet.
    public static func checkFreeSpace(
        at path: String, on fileSystem: any FileSystem
    ) throws(LogError) {
        var place = path
        while !fileSystem.exists(place), place != PathName.parent(of: place) {
            place = PathName.parent(of: place)
        }
        let free = try onDisk { () throws(FileError) in try fileSystem.freeBytes(at: place) }
        guard free >= minFreeBytes else {
            throw .file(
                FileError(
                    .noSpace, operation: "write", path: path,
                    reason: "No space left on device (\(free) bytes are free)"))
        }
    }

    /// Returns a message for the operator that explains an error from opening a directory and how to fix it.
    public static func errorMessage(for error: LogError, at path: String) -> String {
        guard case .file(let error) = error else { return error.description }
        switch error.kind {
        case .locked:
            return "\(path) is in use by another process. Stop it. If it is another node, give "
                + "each node its own log.dirs. A start on another directory would abandon the records in this one."
        case .notFound:
            return "\(path) does not exist. Format it with `martlet storage format`."
        case .notPermitted:
            return "\(path) cannot be written (\(error.description)). Run Martlet as the user "
                + "that owns the directory, or correct the owner or the permissions."
        case .readOnly:
            return
                "\(path) cannot be written (\(error.reason)). Check the disk, and mount it for writing."
        case .noSpace:
            return "\(path) is on a full disk (\(error.reason)). Free disk space, or add capacity."
        case .tooManyOpenFiles:
            return "\(path): too many open files. Raise the process's limit (ulimit -n)."
        case .alreadyExists, .failed:
            return "\(path): \(error.description). Check the disk. Unless the directory has the "
                + "metadata log, you can instead remove it from log.dirs, which abandons its records."
        }
    }

    // MARK: Reading without the lock

    /// Returns true if Apache Kafka wrote the directory's recovery point checkpoint, or if the directory has logs and
    /// the checkpoint lists none, as after a crash shortly after the first start.
    public static func wasLastUsedByKafka(
        _ path: String, on fileSystem: any FileSystem
    ) throws(LogError) -> Bool {
        let checkpoint = try OffsetCheckpoint(.recoveryPoint, in: path, on: fileSystem).contents()
        guard checkpoint.offsets.isEmpty else { return checkpoint.writtenByKafka }
        return try !logs(in: path, on: fileSystem).isEmpty
    }

    /// Returns the partition logs and future logs in a log directory, sorted by partition.
    public static func logs(
        in path: String, on fileSystem: any FileSystem
    ) throws(LogError) -> [(partition: TopicPartition, path: String)] {
        var logs: [(partition: TopicPartition, path: String)] = []
        for entry in try onDisk({ () throws(FileError) in try fileSystem.list(path) })
        where entry.isDirectory {
            let full = PathName.join(path, entry.name)
            switch LogDirectoryName(entry.name) {
            case .log(let partition): logs.append((partition, full))
            case .future(let partition, _):
                logs.append((try FutureLogName.read(in: full, on: fileSystem) ?? partition, full))
            case .metadata, .deleted, .stray, .other: break
            }
        }
        return logs.sorted { $0.partition < $1.partition }
    }

    // MARK: Reading the directory

    /// The directory listing and checkpoint values that are read before the logs are opened.
    public struct Contents: Sendable {
        /// The partition logs in the log directory with their paths, sorted by partition.
        public var logs: [(partition: TopicPartition, path: String)] = []
        /// Paths of logs that were deleted and are still to be removed.
        public var deleted: [String] = []
        /// Future logs, sorted by partition.
        public var futures: [(partition: TopicPartition, path: String)] = []
        /// Paths of stray logs and of unrecognized directories.
        public var ignored: [String] = []
        /// The sorted names of the regular files in the log directory.
        public var files: [String] = []
        /// True if the directory has a journal, or a guard.
        package var wasUsedByMartlet = false
        /// True if the log directory contains a guard. If the guard exists, Kafka cannot have changed the logs since
        /// Martlet wrote the directory's journal.
        public var hasGuard = false
        /// The clean shutdown marker with its broker epoch, or nil after an unclean shutdown.
        public var cleanShutdown: CleanShutdownFile.Marker?
        public var recoveryPoints: [TopicPartition: Offset] = [:]
        /// True if the recovery point checkpoint file is corrupt or has zero length.
        public var areRecoveryPointsLost = false
        /// True if Apache Kafka was the last to use the directory.
        public var wasWrittenByKafka = false
        public var logStarts: [TopicPartition: Offset] = [:]
        public var highWatermarks: [TopicPartition: Offset] = [:]
        /// True if Apache Kafka last wrote the high watermark checkpoint. Kafka leaves that file stale after the
        /// directory's last log is removed.
        public var areHighWatermarksFromKafka = false
        public var cleanerOffsets: [TopicPartition: Offset] = [:]
        /// Descriptions of corrupt checkpoint files. Such files are treated as empty.
        public var checkpointErrors: [String] = []

        /// Returns the partitions whose logs have disappeared, in sorted order. These partitions had records according
        /// to the checkpoints, and the broker did not delete them. The broker removes a deleted log's checkpoint
        /// entries before its files.
        ///
        /// - Parameter present: the logs in all directories, because an operator may have moved a log manually.
        public func missing(from present: Set<TopicPartition>) -> [TopicPartition] {
            /// Returns a deleted log's directory name without its unique id and suffix.
            func stem(_ path: String) -> Substring {
                let name = path.split(separator: "/").last ?? ""
                return name[..<(name.lastIndex(of: ".") ?? name.endIndex)]
            }
            let deleted = Set(deleted.map(stem))
            let ends = recoveryPoints.merging(areHighWatermarksFromKafka ? [:] : highWatermarks) {
                max($0, $1)
            }
            return ends.keys.filter { name in
                guard ends[name] != .zero, !present.contains(name) else { return false }
                return !deleted.contains(
                    stem(LogDirectoryName.deleted(name, UUID(high: 0, low: 0))))
            }.sorted()
        }

        /// The partitions that the checkpoints list as empty and that have no files. The broker creates a log's files
        /// only with its first record, so these entries are the only evidence that the replicas belong here.
        public var emptyLogs: Set<TopicPartition> {
            guard !areHighWatermarksFromKafka else { return [] }
            let listed = highWatermarks.filter { name, offset in
                offset == .zero && recoveryPoints[name, default: .zero] == .zero
            }
            return Set(listed.keys).subtracting(logs.map(\.partition))
        }

        /// Returns true if the log has never been synced, according to its recovery point. The first sync makes the
        /// topic ID durable, so a missing topic ID is normal for such a log. For any other log, a missing topic ID
        /// means file corruption.
        public func wasNeverSynced(_ partition: TopicPartition) -> Bool {
            !areRecoveryPointsLost && recoveryPoints[partition, default: .zero] == .zero
        }

        /// Returns the checkpointed state for opening one log. A corrupt log start offset checkpoint is treated like a
        /// missing entry, so the log then starts at its first segment.
        public func checkpointState(of partition: TopicPartition) -> LogCheckpointState {
            var checkpointState = LogCheckpointState(
                wasCleanShutdown: cleanShutdown != nil,
                recoveryPoint: recoveryPoints[partition] ?? .zero,
                logStartOffset: logStarts[partition] ?? .zero,
                cleanedUpTo: cleanerOffsets[partition] ?? .zero)
            // Apache Kafka has used this directory if Kafka wrote the recovery point checkpoint, or wrote a high
            // watermark checkpoint that has entries. Kafka's files lack the checksum that Martlet adds.
            let wasUsedByKafka =
                wasWrittenByKafka || areHighWatermarksFromKafka && !highWatermarks.isEmpty
            checkpointState.expectsManifest = wasUsedByMartlet && !wasUsedByKafka
            return checkpointState
        }
    }

    /// Returns the topic id (KIP-516) of the log at `path`, or nil if it is missing or unreadable.
    public func topicID(ofLogAt path: String) -> TopicID? {
        Self.topicID(ofLogAt: path, on: fileSystem)
    }

    static func topicID(ofLogAt path: String, on fileSystem: any FileSystem) -> TopicID? {
        do throws(LogError) {
            return try PartitionMetadataFile(in: path, on: fileSystem).read()
        } catch {
            // Nil is the safe result: the caller must then assume that the log could belong to any topic id.
            return nil
        }
    }

    /// Returns true if the `partition.metadata` file at `path` is missing or corrupt. Returns false after an I/O error,
    /// because the file may still contain a topic id.
    public func lacksTopicID(logAt path: String) -> Bool {
        do throws(LogError) {
            return try PartitionMetadataFile(in: path, on: fileSystem).read() == nil
        } catch .corruptFile {
            return true
        } catch {
            return false
        }
    }

    /// Reads the clean shutdown marker without removing it. Returns nil if there is none.
    public func cleanShutdown() throws(LogError) -> CleanShutdownFile.Marker? {
        try CleanShutdownFile(in: path, on: fileSystem).read()
    }

    /// Reads everything needed to open the logs, and removes the clean shutdown marker so that a later crash is
    /// detected.
    ///
    /// - Parameter prepare: Runs after the directory has been read, while the clean shutdown marker still exists.
    public func takeContents(after prepare: () throws(LogError) -> Void = {}) throws(LogError)
        -> Contents
    {
        let contents = try readContents()
        try prepare()
        _ = try CleanShutdownFile(in: path, on: fileSystem).take()
        return contents
    }

    /// Durably removes the clean shutdown marker and the file with the broker's last registration. When the broker
    /// registers again, the controller concludes that the shutdown was unclean, and that the broker may have lost
    /// records.
    ///
    /// Call this method before removing evidence of lost records, for example before discarding corrupt batches.
    package func forgetRegistration() throws(LogError) {
        for name in [CleanShutdownFile.name, Self.registrationFileName] {
            try onDisk { () throws(FileError) in
                try fileSystem.removeTree(PathName.join(path, name))
            }
        }
        try syncing { () throws(FileError) in try fileSystem.syncDirectory(path) }
    }

    /// Reads everything needed to open the logs, and changes nothing.
    package func readContents() throws(LogError) -> Contents {
        var contents = Contents()
        for entry in try onDisk({ () throws(FileError) in try fileSystem.list(path) }) {
            guard entry.isDirectory else {
                contents.files.append(entry.name)
                continue
            }
            let full = PathName.join(path, entry.name)
            switch LogDirectoryName(entry.name) {
            case .log(let partition): contents.logs.append((partition, full))
            case .deleted: contents.deleted.append(full)
            case .metadata: break
            case .future(let partition, _):
                contents.futures.append(
                    (try FutureLogName.read(in: full, on: fileSystem) ?? partition, full))
            case .stray, .other:
                let own = LogDirectoryName.setAsideStores + [KafkaGuard.name]
                if !own.contains(entry.name) { contents.ignored.append(full) }
            }
        }
        contents.hasGuard = kafkaGuard.exists
        contents.wasUsedByMartlet =
            contents.hasGuard || contents.files.contains(Self.journalFileName)
        contents.files.sort()
        contents.futures.sort { $0.partition < $1.partition }
        contents.logs.sort { $0.partition < $1.partition }
        (contents.recoveryPoints, contents.wasWrittenByKafka) = try read(
            .recoveryPoint, &contents.checkpointErrors)
        contents.areRecoveryPointsLost =
            !contents.checkpointErrors.isEmpty
            || contents.wasWrittenByKafka && contents.recoveryPoints.isEmpty
        contents.logStarts = try read(.logStart, &contents.checkpointErrors).offsets
        (contents.highWatermarks, contents.areHighWatermarksFromKafka) = try read(
            .highWatermark, &contents.checkpointErrors)
        contents.cleanerOffsets = try read(.cleaner, &contents.checkpointErrors).offsets
        contents.cleanShutdown = try cleanShutdown()
        return contents
    }

    private func read(
        _ kind: OffsetCheckpoint.Kind, _ faults: inout [String]
    ) throws(LogError) -> (offsets: [TopicPartition: Offset], writtenByKafka: Bool) {
        do throws(LogError) {
            return try OffsetCheckpoint(kind, in: path, on: fileSystem).contents()
        } catch .corruptFile(let file, let reason) {
            faults.append("\(file): \(reason)")
            return ([:], false)
        } catch {
            throw error
        }
    }

    // MARK: Modifying the directory

    /// Returns the path of a partition's log, whether or not it exists.
    public func path(of partition: TopicPartition) -> String {
        PathName.join(path, partition.description)
    }

    /// Throws if the directory was removed or its disk unmounted. Open files keep working in that case, but new files
    /// would be created apart from the existing data.
    public func checkPresent() throws(FileError) {
        let mark = PathName.join(path, MetaProperties.fileName)
        guard fileSystem.exists(mark) else {
            throw FileError(
                .notFound, operation: "stat", path: mark,
                reason: "the directory was removed, or its disk was unmounted")
        }
    }

    /// Stores the directory ID in the `meta.properties` of Kafka 3.6 or earlier, as Kafka 3.7 and later do (KIP-858).
    ///
    /// - Parameter isHidden: The value for `MetaProperties.isDirectoryIDHidden`.
    public func storeID(_ id: DirectoryID, isHidden: Bool, now: Timestamp) throws(LogError) {
        guard var properties = try MetaProperties.read(in: path, on: fileSystem) else {
            return try onDisk { () throws(FileError) in try checkPresent() }
        }
        (properties.directoryID, properties.isDirectoryIDHidden) = (id, isHidden)
        try onDisk { () throws(FileError) in
            // Create the set-aside store now, under the name that the older releases can parse.
            let stores = LogDirectoryName.setAsideStores.map { PathName.join(path, $0) }
            if !stores.contains(where: { fileSystem.exists($0) }) {
                try fileSystem.createDirectory(
                    PathName.join(path, LogDirectoryName.legacySetAsideStore), withParents: false)
                try fileSystem.syncDirectory(path)
            }
            try properties.write(in: path, on: fileSystem, now: now)
        }
    }

    /// Replaces a checkpoint file durably.
    public func write(
        _ kind: OffsetCheckpoint.Kind, _ offsets: [TopicPartition: Offset]
    ) throws(FileError) {
        try OffsetCheckpoint(kind, in: path, on: fileSystem).write(offsets)
    }

    /// Writes the clean shutdown marker. Call this last, after all logs are closed and the checkpoints are written.
    public func markCleanShutdown(brokerEpoch: BrokerEpoch) throws(FileError) {
        try CleanShutdownFile(in: path, on: fileSystem).write(brokerEpoch: brokerEpoch)
    }
}
