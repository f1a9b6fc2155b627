package import Configuration
internal import LogDirectories
internal import LogIntegrity
internal import LogStorage
package import Model
package import Ports
internal import Raft

extension MetadataStore {
    /// Opens the node's metadata store. If the log has lost synced records, a controller truncates the log at the first
    /// lost record, fetches the remaining records from the other voters, and does not vote until it has caught up. A
    /// sole voter has no other copy and fails to start.
    package static func open(
        in directory: String, _ configuration: NodeConfiguration, on fileSystem: any FileSystem,
        now: Timestamp
    ) throws(MetadataStoreError) -> MetadataStore {
        var segments = LogConfiguration.metadata(configuration)
        func open() throws(MetadataStoreError) -> MetadataStore {
            try MetadataStore(
                directory: directory, segments: segments, fileSystem: fileSystem, now: now)
        }
        let files = LogDirectories.SnapshotStore(in: directory, on: fileSystem)
        segments.isOnlyCopy =
            try !isLogSuperseded(files, on: fileSystem) && configuration.isController
        let loss: MetadataStoreError
        do throws(MetadataStoreError) {
            return try open()
        } catch .log(.midLogCorruption(let corruption)) {
            loss = .lostRecords("\(LogError.midLogCorruption(corruption))")
        } catch .log(.missingRecords(let offsets)) {
            loss = .lostRecords(
                "\(files.directory) lacks the records from offset \(offsets.lowerBound.rawValue) on"
            )
        } catch {
            throw error
        }
        guard try voters(configuration, files) != [configuration.nodeID] else { throw loss }
        do throws(FileError) {
            try DataLossMarker(in: directory, on: fileSystem).write()
        } catch {
            throw .log(.file(error))
        }
        segments.isOnlyCopy = false
        return try open()
    }

    /// Throws the error with which a start would fail on the metadata files. The method changes nothing.
    ///
    /// - Parameter isExhaustive: If false, the method reads the log and the snapshots only if Apache Kafka was the last
    ///   to use them.
    package static func checkFiles(
        of configuration: NodeConfiguration, on fileSystem: any FileSystem, isExhaustive: Bool
    ) throws(MetadataStoreError) {
        let directory = configuration.metadataDirectory
        let files = LogDirectories.SnapshotStore(in: directory, on: fileSystem)
        _ = try bootstrapRecords(in: directory, on: fileSystem)
        _ = try storedElection(in: files)
        let logStart: Offset
        let ids: [OffsetAndEpoch]
        let corruption: MidLogCorruption?
        do throws(LogError) {
            // A running Kafka writes a snapshot before it deletes segments, so the segments are listed first.
            let log = try ReadOnlyLog(in: files.directory, on: fileSystem)
            guard isExhaustive || !log.hasManifest else { return }
            logStart = log.startOffset
            ids = try files.list()
            corruption = try log.midLogCorruption()
        } catch {
            throw .log(error)
        }
        if let corruption, configuration.isController, try !isLogSuperseded(files, on: fileSystem),
            try voters(configuration, files) == [configuration.nodeID]
        {
            throw .lostRecords("\(LogError.midLogCorruption(corruption))")
        }
        guard
            let (oldest, newest) = try startingSnapshots(
                among: ids, logStart: logStart, in: files.directory)
        else { return }
        _ = try load(newest, from: files)
        if oldest != newest { _ = try load(oldest, from: files) }
    }

    /// Returns true if the newest snapshot ends beyond the last flushed offset of the metadata log. The snapshot then
    /// replaces the whole log, so corruption in the log does not matter. For example, such a snapshot is written when
    /// an operator recovers a lost controller quorum.
    private static func isLogSuperseded(
        _ files: LogDirectories.SnapshotStore, on fileSystem: any FileSystem
    ) throws(MetadataStoreError) -> Bool {
        do throws(LogError) {
            let head = try onDisk { () throws(FileError) in
                try ManifestHead.read(in: files.directory, on: fileSystem)
            }
            guard let head, let newest = try files.list().last else { return false }
            return newest.offset > head.syncedPoint.offset
        } catch {
            throw .log(error)
        }
    }

    /// Creates or removes the marker files that keep this controller from voting after a possible data loss
    /// (docs/design/quorum.md and decision 0146). Call this method before the Raft state machine is created.
    ///
    /// - `dataLossMarker` means that the controller has lost metadata records.
    /// - `newVoterMarker` means that the controller has no record of its earlier votes. The controller may be new, or
    ///   it may have lost its disk or its stored vote.
    ///
    /// - Parameter partitionDirectories: The log directories that hold the node's partitions. If the node has
    ///   partitions but an empty metadata log, it has lost metadata records, unless it was restored from a backup.
    /// - Returns: True if the metadata log is shorter than it was in an earlier run of the node.
    @discardableResult
    package func updateMarkers(
        _ configuration: NodeConfiguration, partitionDirectories: [String]
    ) throws(MetadataStoreError) -> Bool {
        guard configuration.isController else { return false }
        let isEmpty = try self.isEmpty()
        let isRolledBack = isEmpty ? false : try detectRollback(partitionDirectories)
        // Only a combined node that knows no other controller has no reason to wait for other nodes.
        var isAlone = false
        if isEmpty || isRolledBack, configuration.isBroker,
            configuration.bootstrapServers.count <= 1
        {
            isAlone = try Self.voters(configuration, files) == [configuration.nodeID]
        }
        let restoredMarker = "\(directory)/\(QuorumMarkerName.restored)"
        let isRestored = fileSystem.exists(restoredMarker)
        var hasPartitions = false
        var hasLostVote = false
        do throws(LogError) {
            // A replica writes the `quorum-state` file before it appends its first record. A log with records but
            // without that file therefore means that the stored term and vote were lost.
            if log.logEndOffset > .zero { hasLostVote = try files.readQuorumState() == nil }
            for path in partitionDirectories where isEmpty && !isRestored && !hasPartitions {
                hasPartitions = try !LogDirectory.logs(in: path, on: fileSystem).isEmpty
            }
        } catch {
            throw .log(error)
        }
        do throws(FileError) {
            if isRestored, !isEmpty { try fileSystem.remove(restoredMarker) }
            if !configuration.settings.flag("controller.quorum.wait.for.all.voters") {
                if newVoterMarker.exists { try newVoterMarker.remove() }
                if isEmpty, dataLossMarker.exists { try dataLossMarker.remove() }
            } else if hasPartitions || isRolledBack && !isAlone {
                try dataLossMarker.write()
            } else if isEmpty && !isAlone || hasLostVote {
                try newVoterMarker.write()
            }
        } catch {
            throw .log(.file(error))
        }
        return isRolledBack
    }

    /// Returns true if the metadata log has been rolled back, for example because its directory was restored from an
    /// old disk snapshot.
    ///
    /// A controller saves an offset of its metadata log in the high watermark checkpoint file of each log directory.
    /// This method finds the highest saved offset. If the metadata log now ends below that offset, the log has been
    /// rolled back. Otherwise, the method sets `checkpointedEnd` to that offset.
    private func detectRollback(_ partitionDirectories: [String])
        throws(MetadataStoreError) -> Bool
    {
        var checkpointed = Offset.zero
        for path in partitionDirectories {
            do throws(LogError) {
                let offset = try OffsetCheckpoint(.highWatermark, in: path, on: fileSystem)
                    .metadataOffset()
                checkpointed = max(checkpointed, offset ?? .zero)
            } catch {
                // Skip a directory whose checkpoint file cannot be read. The log loader later reports the corrupt file
                // or the failed directory.
                continue
            }
        }
        guard max(log.logEndOffset, try snapshots().last?.offset ?? .zero) < checkpointed else {
            checkpointedEnd = checkpointed
            return false
        }
        return true
    }

    /// Returns true if the store has no records, and no snapshot other than the snapshot that formatting writes.
    private func isEmpty() throws(MetadataStoreError) -> Bool {
        guard log.logEndOffset == .zero else { return false }
        return try snapshots().allSatisfy { $0.offset == .zero }
    }

    /// Returns the voters from the newest snapshot, or else from the static configuration, without reading the log.
    private static func voters(
        _ configuration: NodeConfiguration, _ files: LogDirectories.SnapshotStore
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
