public import LogDirectories
public import LogIntegrity
public import Model
public import Ports
public import Replication

/// The methods that retain the log of a deleted topic, and restore that log after an undeletion (decision 0154).
extension PartitionLog {
    /// Keeps the log of a deleted topic, so that the topic can be undeleted later. This method stores the log's offsets
    /// in the manifest file, renames the log's directory, and closes the log. The new directory name contains the topic
    /// ID `deletedTopic`, and ends in `-delete`. The method does not sync, so it may run on an event loop.
    ///
    /// - Returns: The new path and the offsets, or nil if the log has no files.
    public func renameForRetention(
        as deletedTopic: TopicID, highWatermark: Offset
    ) throws(LogError) -> (path: String, state: DeletedLogState)? {
        guard isOnDisk else { return nil }
        var state = DeletedLogState(of: self, highWatermark: highWatermark)
        // Handle a topic that was deleted, was undeleted, and is now being deleted again. If a crash interrupted the
        // undeletion, the broker has opened the log without its checkpointed offsets. The offsets in `state`, such as
        // the high watermark, may then be too low.
        //
        // The first deletion saved these offsets in the log's manifest file, so use each saved offset if it is higher.
        if let earlier = local.manifest.head.retained, earlier.logEndOffset == state.logEndOffset {
            state.logStartOffset = max(state.logStartOffset, earlier.logStartOffset)
            state.cleanedUpTo = max(state.cleanedUpTo, earlier.cleanedUpTo)
            state.highWatermark = max(state.highWatermark, earlier.highWatermark)
        }
        // Tolerate a failure to store the log's offsets in the manifest file. The log's directory must be renamed even
        // on a full disk, so that a new topic can reuse the deleted topic's name. If the offsets are not stored and the
        // topic is later undeleted, the broker verifies the whole log.
        local.manifest.edit { [state] in $0.retained = state }
        try local.storeManifestIfPossible(by: .nextCheckpoint)
        return try renameForDeletion(deletedTopic.uuid).map { (path: $0, state: state) }
    }

    /// Completes the restore of a deleted topic's log. Call this method once the checkpoint files list the log again.
    ///
    /// While a topic is deleted, the log's manifest file holds a copy of the checkpointed offsets, such as the recovery
    /// point (see `renameForRetention`). This method removes that copy.
    public func endRetention() throws(LogError) {
        try setManifestField(\.retained, to: nil, by: .nextCheckpoint)
    }

    /// Returns the topic and partition of the log that `renameForRetention` has moved to `path`. Returns nil for any
    /// other directory with the `-delete` suffix. The topic name may have been shortened. Blocks on disk I/O.
    public static func retainedLog(
        at path: String, on fileSystem: any FileSystem
    ) throws(LogError) -> (topicID: TopicID, name: TopicPartition, state: DeletedLogState?)? {
        let stem = (path.split(separator: "/").last ?? "")
            .dropLast(LogDirectoryName.deletedSuffix.count)
        guard let dot = stem.lastIndex(of: "."),
            case .log(let name) = LogDirectoryName(String(stem[..<dot]))
        else { return nil }
        let digits = stem[stem.index(after: dot)...]
        guard digits.count == 32, let high = UInt64(digits.prefix(16), radix: 16),
            let low = UInt64(digits.suffix(16), radix: 16)
        else { return nil }
        let id = TopicID(UUID(high: high, low: low))
        let (isMarked, state) = try onDisk { () throws(FileError) in
            (
                try ManifestHead.read(in: path, on: fileSystem)?.retained != nil,
                try DeletedLogState.read(in: path, on: fileSystem)
            )
        }
        guard !isMarked else { return (id, name, state) }
        // When a topic is deleted, the broker saves each log's offsets in the log's manifest file. This log has no
        // saved offsets, for example because of a power loss.
        //
        // The topic can still be undeleted without these offsets. So keep the log, provided that `partition.metadata`
        // and the directory's name contain the same topic ID.
        do throws(LogError) {
            return try PartitionMetadataFile(in: path, on: fileSystem).read() == id
                ? (id, name, nil) : nil
        } catch .corruptFile {
            return nil
        } catch {
            throw error
        }
    }

    /// Recovers the retained log at `path`, gives it the ID of the restored topic, and closes it cleanly. Blocks on
    /// disk I/O.
    ///
    /// - Parameter state: The offsets that the log had at the deletion, or nil if they were lost.
    /// - Returns: The offsets of the recovered log, which may be shorter than it was at the deletion.
    /// - Throws: `corruptFile` if the log has lost its first segments. Such a log must not lead, because the followers
    ///   would adopt its log start offset.
    public static func verifyForRestore(
        at path: String, as name: TopicPartition, topicID: TopicID, state: DeletedLogState?,
        on fileSystem: any FileSystem, now: Timestamp,
        reportRemoval: @escaping (DecidedRemoval) -> Void = { _ in }
    ) throws(LogError) -> DeletedLogState {
        let metadata = PartitionMetadataFile(in: path, on: fileSystem)
        try onDisk { () throws(FileError) in
            try metadata.write(topicID)
            try fileSystem.sync(.file(metadata.file.path))
        }
        var history = state?.checkpointState ?? LogCheckpointState()
        history.wasCleanShutdown = false

        // Recovery sets a corrupt tail aside instead of skipping the corrupt batches. The copy is then shorter than an
        // intact copy, so it does not lead. The log is two levels below the store's directory.
        let storeDirectory = PathName.parent(of: PathName.parent(of: path))
        var salvage = SalvagePolicy(
            store: SetAsideStore(in: PathName.parent(of: storeDirectory), on: fileSystem),
            highWatermark: state?.highWatermark ?? .zero, keepsCorruptRanges: false)
        salvage.reportRemoval = reportRemoval
        let log = try open(
            name, topicID: topicID, in: path, history: history, salvage: salvage, on: fileSystem,
            now: now)
        let firstOffset = max(
            log.logStartOffset, log.segments.first { !$0.isMissing }?.baseOffset ?? .zero)
        let continuesRemoteSegments = log.remoteStartOffset != nil && !log.segments[0].isMissing
        if let state, firstOffset > state.logStartOffset, !continuesRemoteSegments {
            log.closeWithoutSync()
            throw .corruptFile(
                path: path,
                reason: "the records before offset \(firstOffset.rawValue) are missing")
        }
        var verified = DeletedLogState(of: log, highWatermark: state?.highWatermark ?? .zero)
        verified.recoveryPoint = verified.logEndOffset
        try log.close()
        log.local.manifest.edit { [verified] in $0.retained = verified }
        try log.local.storeManifest(by: .now)
        return verified
    }
}

extension DeletedLogState {
    init(of log: PartitionLog, highWatermark: Offset) {
        self.init()
        (logStartOffset, recoveryPoint, cleanedUpTo) = (
            log.earliestOffset, log.recoveryPoint, log.cleanedUpTo
        )
        (self.highWatermark, logEndOffset, size) = (highWatermark, log.logEndOffset, log.size)
    }

    /// Reads the offsets that were stored in the manifest file of the log in `directory` when its topic was deleted.
    /// Returns nil if no offsets are stored, or if the offsets belong to an earlier deletion. Call this method after
    /// the replay of the journals.
    ///
    /// A power loss can restore the manifest from before an undeletion. Every change to a log other than an append
    /// syncs the manifest, so such a manifest is outdated exactly if the segments have grown.
    public static func read(in directory: String, on fileSystem: any FileSystem) throws(FileError)
        -> DeletedLogState?
    {
        guard let state = try ManifestHead.read(in: directory, on: fileSystem)?.retained else {
            return nil
        }
        var size: Int64 = 0
        for entry in try fileSystem.list(directory) where SegmentFileName(entry.name)?.kind == .log
        {
            let file = try fileSystem.open(PathName.join(directory, entry.name), .read)
            defer { file.close() }
            size += try file.size()
        }
        return size > state.size ? nil : state
    }

    /// The checkpoint values with which a log is opened after `PartitionLog.verifyForRestore` has closed it.
    public var checkpointState: LogCheckpointState {
        LogCheckpointState(
            wasCleanShutdown: true, recoveryPoint: recoveryPoint, logStartOffset: logStartOffset,
            cleanedUpTo: cleanedUpTo)
    }
}
