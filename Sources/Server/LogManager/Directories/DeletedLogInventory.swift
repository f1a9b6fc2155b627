package import LogDirectories
package import LogIntegrity
internal import LogStorage
package import Model
package import Ports
internal import ServerCore
internal import Synchronization
package import Telemetry

/// The logs of deleted topics in one log directory (decision 0154). The shards add and claim logs, and the directory's
/// background thread moves and releases their files. A lock protects the list.
package final class DeletedLogInventory: Sendable {
    /// The decision about the logs of one deleted topic.
    package enum Retention: Sendable {
        case keep
        /// The topic is being undeleted, so its logs are released only if the disk is completely full.
        case keepUnlessFull
        /// Keep the deleted topic's logs even if the disk is full. This case applies while deletions are suspended on
        /// this broker. The controller suspends deletions after a recovery from the loss of the metadata quorum.
        case hold
        case release
    }

    /// The maximum number of logs that one sweep moves into the store, so that other background work gets its turn.
    static let movesPerSweepMax = 200

    private struct State {
        var topics: [TopicID: [Int32: DeletedLog]] = [:]
        /// The logs that were replaced by a newer log, or whose removal is unfinished. The next sweep removes them.
        var replaced: [DeletedLog] = []
        var isSweepQueued = false
    }

    private let state = Mutex(State())

    package var isEmpty: Bool { state.withLock { $0.topics.isEmpty && $0.replaced.isEmpty } }

    /// The total size of the retained logs in bytes.
    package var size: Int64 {
        state.withLock { $0.topics.values.lazy.flatMap(\.values).reduce(0) { $0 + $1.size } }
    }

    package func log(_ key: PartitionKey) -> DeletedLog? {
        state.withLock { $0.topics[key.topicID]?[key.partition] }
    }

    package func add(_ log: DeletedLog) {
        state.withLock { state in
            let earlier = state.topics[log.key.topicID, default: [:]]
                .updateValue(log, forKey: log.key.partition)
            if let earlier, earlier.hasFiles, !earlier.isClaimed { state.replaced.append(earlier) }
        }
    }

    /// Reserves a log for a restore. Returns nil if the log is not in the store yet or is already reserved.
    package func claim(_ key: PartitionKey) -> SetAsideEntry? {
        state.withLock { state in
            guard let log = state.topics[key.topicID]?[key.partition], !log.isClaimed,
                case .stored(let entry) = log.location
            else { return nil }
            state.topics[key.topicID]?[key.partition]?.isClaimed = true
            return entry
        }
    }

    /// Ends the reservation of a log that stays in the store.
    ///
    /// - Parameter verified: The offsets of the log after its recovery.
    package func endClaim(_ key: PartitionKey, verified: DeletedLogState) {
        state.withLock { state in
            state.topics[key.topicID]?[key.partition]?.isClaimed = false
            state.topics[key.topicID]?[key.partition]?.state = verified
        }
    }

    /// Ends the reservation of a log that could not be restored.
    ///
    /// - Parameter hasFiles: False if someone has removed the log's files.
    package func restoreFailed(_ key: PartitionKey, hasFiles: Bool) {
        state.withLock { state in
            guard var log = state.topics[key.topicID]?[key.partition] else { return }
            log.isClaimed = false
            log.hasFailedRestore = true
            if !hasFiles {
                state.replaced.append(log)
                log.location = .gone
            }
            state.topics[key.topicID]?[key.partition] = log
        }
    }

    /// Returns true if a log can be moved or released only after the checkpoint files have been rewritten.
    package func awaitsCheckpoints(of directory: LogDirectoryHandle) -> Bool {
        func round(of log: DeletedLog) -> Int? {
            if case .renamed(_, let round) = log.location { round } else { nil }
        }
        let latest = state.withLock { state in
            (state.topics.values.flatMap(\.values) + state.replaced).compactMap(round).max()
        }
        return latest.map { !directory.areStaleEntriesRemoved(since: $0) } ?? false
    }

    /// Removes a log from the list, because it was restored.
    package func remove(_ key: PartitionKey) {
        state.withLock { state in
            state.topics[key.topicID]?[key.partition] = nil
            if state.topics[key.topicID]?.isEmpty == true { state.topics[key.topicID] = nil }
        }
    }

    /// Finds the retained logs at startup. Blocks on disk I/O.
    ///
    /// - Parameter deleted: The paths of the directories that have the `-delete` suffix.
    /// - Returns: The paths in `deleted` that are not retained.
    package func load(
        _ deleted: [String], in directory: LogDirectoryHandle, on fileSystem: any FileSystem,
        now: Timestamp
    ) throws(LogError) -> [String] {
        do throws(FileError) {
            let entries = try SetAsideStore(in: directory.path, on: fileSystem).entries()
            for (index, stored) in entries.enumerated() where stored.entry.reason == .deletedTopic {
                var entry = stored.entry
                entry.topicID = entry.topicID ?? Self.recoverTopicID(of: stored, on: fileSystem)
                // If the log's topic ID is unknown, use a placeholder ID in the log's key. Each placeholder must be
                // unique, because `add` replaces any existing log with the same key.
                let placeholder = TopicID(UUID(high: 0, low: .max - UInt64(index)))
                add(
                    DeletedLog(
                        key: PartitionKey(entry.topicID ?? placeholder, entry.partition.partition),
                        name: entry.partition,
                        state: try DeletedLogState.read(in: stored.logPath, on: fileSystem),
                        location: .stored(entry), deletedAt: entry.time, metadataOffset: .none))
            }
        } catch {
            throw .file(error)
        }
        var others: [String] = []
        for path in deleted.sorted() {
            guard let found = try PartitionLog.retainedLog(at: path, on: fileSystem) else {
                others.append(path)
                continue
            }
            add(
                DeletedLog(
                    key: PartitionKey(found.topicID, found.name.partition), name: found.name,
                    state: found.state, location: .renamed(path: path, round: directory.round),
                    deletedAt: now, metadataOffset: .none))
        }
        return others
    }

    /// Reads a deleted topic's ID from the log's `partition.metadata` file. Returns nil if the file is unreadable, or
    /// if the ID in the file has changed since the deletion.
    ///
    /// The ID normally comes from the deleted log's `entry.properties` file. This method is the fallback if
    /// `entry.properties` is unreadable or has an unknown version.
    private static func recoverTopicID(
        of stored: SetAsideStore.StoredEntry, on fileSystem: any FileSystem
    ) -> TopicID? {
        let id: TopicID?
        do throws(LogError) {
            id = try PartitionMetadataFile(in: stored.logPath, on: fileSystem).read()
        } catch {
            return nil
        }
        // Check that `id` is the deleted topic's original ID. An interrupted restore of the topic may have written a
        // new topic ID to `partition.metadata`.
        //
        // The ID of `stored.entry` is derived from the original topic ID. An entry that is built from `id` must
        // therefore have the same entry ID.
        guard let id else { return nil }
        let expected = newEntry(for: stored.entry.partition, topicID: id, at: stored.entry.time)
        return expected.id == stored.entry.id ? id : nil
    }

    /// Creates the `SetAsideEntry` for a log of a deleted topic.
    private static func newEntry(
        for name: TopicPartition, topicID: TopicID, at time: Timestamp
    ) -> SetAsideEntry {
        SetAsideEntry(
            .deletedTopic, of: name, topicID: topicID, offsets: nil, at: time,
            uniqueID: topicID.uuid.high &+ UInt64(truncatingIfNeeded: name.partition))
    }
}

// MARK: - Sweeping

extension DeletedLogInventory {
    /// Schedules a sweep on the directory's background thread, unless a sweep is pending. A sweep releases the logs
    /// whose retention has ended, releases the oldest logs while the disk is low on space, and moves the other logs
    /// into the store.
    ///
    /// - Parameters:
    ///   - retention: Receives the most recently deleted log of a topic, and decides about all logs of that topic.
    ///   - releasedEarly: Called on the background thread for each topic whose logs were released for lack of space.
    package func scheduleSweep(
        of directory: LogDirectoryHandle, on fileSystem: any FileSystem, log: Log,
        retention: @escaping @Sendable (DeletedLog) -> Retention,
        releasedEarly: @escaping @Sendable (TopicID) -> Void
    ) {
        let wasQueued = state.withLock { state in
            defer { state.isSweepQueued = true }
            return state.isSweepQueued
        }
        guard !wasQueued else { return }
        directory.background.perform { [self] in
            defer { state.withLock { $0.isSweepQueued = false } }
            guard !directory.isOffline else { return }
            let sweep = Sweep(
                inventory: self, directory: directory, log: log,
                store: SetAsideStore(in: directory.path, on: fileSystem))
            do throws(FileError) {
                try sweep.run(retention, releasedEarly)
            } catch {
                // The next sweep tries again. The next write to a failed disk takes the directory offline.
                log.write(
                    .warn, "deletedLogSweepFailed", peer: directory.path,
                    ["directory": directory.path, "cause": error])
            }
        }
    }

    /// One sweep of a directory's inventory. It blocks on disk I/O.
    private struct Sweep {
        let inventory: DeletedLogInventory
        let directory: LogDirectoryHandle
        let log: Log
        let store: SetAsideStore

        func run(
            _ retention: (DeletedLog) -> Retention, _ releasedEarly: (TopicID) -> Void
        ) throws(FileError) {
            while let old = inventory.state.withLock({ $0.replaced.first }), isMovable(old) {
                try removeFiles(of: old)
                inventory.state.withLock { _ = $0.replaced.removeFirst() }
            }
            var kept: [DeletedLog] = []
            var releasable: [[DeletedLog]] = []
            for logs in topicsOldestFirst() {
                guard let newest = logs.max(by: { $0.metadataOffset < $1.metadataOffset }) else {
                    continue
                }
                let decision = retention(newest)
                if decision == .release {
                    for deleted in logs {
                        if try release(deleted) { removeIfGone(deleted.key) }
                    }
                    continue
                }
                kept += logs
                if decision == .keep || decision == .keepUnlessFull && directory.isFull {
                    releasable.append(logs)
                }
            }
            for logs in releasable where logs.contains(where: \.hasFiles) {
                guard try isLowOnSpace() else { break }
                var size: Int64 = 0
                var count = 0
                for deleted in logs where deleted.hasFiles {
                    guard try release(deleted) else { continue }
                    size += deleted.size
                    count += 1
                }
                guard count > 0 else { continue }
                log.warn(
                    "deletedTopicReleased",
                    [
                        "topic": logs[0].name.topic, "directory": directory.path, "bytes": size,
                        "cause":
                            "The disk is low on space or inodes. This copy can no longer be undeleted.",
                    ])
                releasedEarly(logs[0].key.topicID)
            }
            try moveIntoStore(kept)
        }

        private func topicsOldestFirst() -> [[DeletedLog]] {
            func order(_ log: DeletedLog) -> (Timestamp, UInt64, UInt64) {
                (log.deletedAt, log.key.topicID.uuid.high, log.key.topicID.uuid.low)
            }
            return inventory.state.withLock { $0.topics }.values
                .map { $0.values.sorted { $0.key.partition < $1.key.partition } }
                .sorted { order($0[0]) < order($1[0]) }
        }

        private func isLowOnSpace() throws(FileError) -> Bool {
            let usage = try FileSystemUsage(at: directory.path, on: store.fileSystem)
            return usage.pressure == .critical
                || directory.isFull && !directory.hasSpaceForAppends(usage)
        }

        /// Returns true if the checkpoint files no longer list the log. On a full disk the log is removed before that,
        /// because the checkpoint files need the space.
        private func isMovable(_ deleted: DeletedLog) -> Bool {
            guard case .renamed(_, let round) = deleted.location else { return true }
            return directory.areStaleEntriesRemoved(since: round) || directory.isFull
        }

        /// Replaces the location of a log that is unclaimed and still at `old`. Returns false otherwise.
        private func move(
            _ key: PartitionKey, from old: DeletedLog.Location, to new: DeletedLog.Location
        ) -> Bool {
            inventory.state.withLock { state in
                guard let current = state.topics[key.topicID]?[key.partition], !current.isClaimed,
                    current.location == old
                else { return false }
                state.topics[key.topicID]?[key.partition]?.location = new
                return true
            }
        }

        /// Removes the files of a log. Returns false if the log is in use and must be released by a later sweep.
        private func release(_ deleted: DeletedLog) throws(FileError) -> Bool {
            guard isMovable(deleted), move(deleted.key, from: deleted.location, to: .gone) else {
                return false
            }
            do throws(FileError) {
                try removeFiles(of: deleted)
            } catch {
                inventory.state.withLock { $0.replaced.append(deleted) }
                throw error
            }
            return true
        }

        private func removeIfGone(_ key: PartitionKey) {
            inventory.state.withLock { state in
                guard state.topics[key.topicID]?[key.partition]?.hasFiles == false else { return }
                state.topics[key.topicID]?[key.partition] = nil
                if state.topics[key.topicID]?.isEmpty == true { state.topics[key.topicID] = nil }
            }
        }

        private func removeFiles(of deleted: DeletedLog) throws(FileError) {
            switch deleted.location {
            case .renamed(let path, _): try store.fileSystem.removeTree(path)
            case .stored(let entry): try store.remove(entry)
            case .gone: break
            }
        }

        private func moveIntoStore(_ logs: [DeletedLog]) throws(FileError) {
            var count = 0
            for deleted in logs where count < DeletedLogInventory.movesPerSweepMax {
                guard case .renamed(let path, let round) = deleted.location, !directory.isFull,
                    directory.areStaleEntriesRemoved(since: round),
                    inventory.log(deleted.key)?.location == deleted.location
                else { continue }
                count += 1
                var entry = DeletedLogInventory.newEntry(
                    for: deleted.name, topicID: deleted.key.topicID, at: deleted.deletedAt)
                entry.offsets = deleted.state.map { $0.logStartOffset..<$0.logEndOffset }
                entry.highWatermark = deleted.state?.highWatermark
                // The location follows the files, even if a sync fails after the rename or someone has removed them.
                defer {
                    if store.fileSystem.exists(store.logPath(of: entry)) {
                        _ = move(deleted.key, from: deleted.location, to: .stored(entry))
                    } else if !store.fileSystem.exists(path) {
                        _ = move(deleted.key, from: deleted.location, to: .gone)
                    }
                }
                try store.moveIn(logAt: path, as: entry)
            }
        }
    }
}

extension BrokerStorage {
    /// Returns the most recently deleted log of a partition in any online log directory.
    package func deletedLog(_ key: PartitionKey) -> (
        log: DeletedLog, directory: LogDirectoryHandle
    )? {
        var newest: (log: DeletedLog, directory: LogDirectoryHandle)?
        for directory in directories where !directory.isOffline {
            guard let log = directory.deletedLogs.log(key) else { continue }
            if newest.map({ $0.log.deletedAt < log.deletedAt }) ?? true {
                newest = (log, directory)
            }
        }
        return newest
    }
}
