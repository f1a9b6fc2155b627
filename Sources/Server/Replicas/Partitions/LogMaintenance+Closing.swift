internal import LogDirectories
package import LogManager
package import LogStorage
package import Model
internal import Ports
internal import ServerCore
internal import Telemetry

/// Closes the shard's logs as the last step of shutdown.
///
/// The logs are synced in groups. Syncing thousands of logs one at a time would exceed the process's shutdown timeout.
extension LogMaintenance {
    /// The maximum number of logs, across all event loops, that are closed with one sync at shutdown. Each log keeps
    /// about four files open until that sync.
    private static let closedTogetherMax = 500

    private typealias Closed = (partition: Partition, ticket: FlushRequest)

    package var handOverObstacles: [DirectoryID: [HandOverObstacle]] {
        var obstacles: [DirectoryID: [HandOverObstacle]] = [:]
        for partition in replicaManager.partitionsInOrder + replicaManager.placement.duplicateLogs {
            guard let obstacle = HandOverObstacle(partition.log) else { continue }
            obstacles[partition.directory.id, default: []].append(obstacle)
        }
        return obstacles
    }

    /// Closes every log, then calls `done` with the offsets to checkpoint and the directories in which a log failed to
    /// close. The writes block the event loop.
    package func closeLogs(
        _ done: @escaping (CheckpointOffsetCollector.Offsets, Set<DirectoryID>) -> Void
    ) {
        context.isClosed = true
        let highWatermarks = offsets(.highWatermark)
        let partitions = replicaManager.partitionsInOrder + replicaManager.placement.duplicateLogs
        let moves = partitions.compactMap { partition in
            replicaManager.replacer.suspendMove(of: partition).map {
                (directory: $0.id, name: partition.name)
            }
        }
        for partition in partitions { partition.goOffline() }
        close(partitions[...], failed: []) { [self] failed in
            var offsets: CheckpointOffsetCollector.Offsets = [.highWatermark: highWatermarks]
            for kind in [OffsetCheckpoint.Kind.recoveryPoint, .logStart, .cleaner] {
                offsets[kind] = self.offsets(kind)
            }
            // Add each future log to the recovery point checkpoint. After a clean shutdown, the broker keeps a future
            // log only if this checkpoint lists it. Use the recovery point zero, which does not claim that any record
            // is on disk.
            for (directory, name) in moves {
                offsets[.recoveryPoint, default: [:]][directory, default: [:]].set(.zero, of: name)
            }
            done(offsets, failed)
        }
    }

    private func close(
        _ partitions: ArraySlice<Partition>, failed: Set<DirectoryID>,
        then done: @escaping (Set<DirectoryID>) -> Void
    ) {
        var (left, failed) = (partitions, failed)
        var closed: [Closed] = []
        let count = max(1, Self.closedTogetherMax / context.node.world.dataLoops.count)
        while closed.count < count, closed.isEmpty || !replicaManager.descriptors.isUrgent,
            let partition = left.popFirst()
        {
            do throws(LogError) {
                guard let ticket = try partition.log.beginClosing() else { continue }
                closed.append((partition, ticket))
            } catch {
                context.node.log.error(
                    "logCloseFailed", ["partition": partition.name, "cause": error])
                failed.insert(partition.directory.id)
            }
        }
        guard !closed.isEmpty else { return done(failed) }
        sync(closed) { [self] in close(left, failed: failed, then: done) }
    }

    /// Syncs the closed logs, with one request per directory. A directory whose sync fails goes offline. It gets no
    /// clean shutdown marker, and its checkpoint files are not updated.
    private func sync(_ closed: [Closed], then done: @escaping () -> Void) {
        let groups = Dictionary(grouping: closed) { $0.partition.directory.id }
        var missing = groups.count
        let ended = {
            missing -= 1
            if missing == 0 { done() }
        }
        for directory in replicaManager.storage.directories {
            guard let group = groups[directory.id] else { continue }
            let loop = context.loop
            let bound = LoopBound((group, ended), on: loop)
            directory.flusher.sync(group.map(\.ticket), on: loop) { failure in
                var manifests: [SyncPath] = []
                // Do not mark the logs as flushed if the directory is offline. An earlier sync may have failed in that
                // directory, and a later successful sync then does not prove durability.
                let isDurable = failure == nil && !directory.isOffline
                for (partition, ticket) in bound.take().0 where isDurable {
                    let (log, claimed) = (partition.log, partition.log.manifestHead)
                    log.flushCompleted(ticket)
                    guard log.manifestHead != claimed else { continue }
                    manifests.append(.file("\(log.directory)/\(PartitionLog.manifestName)"))
                }
                let finish: @Sendable (FileError?) -> Void = { failure in
                    let (group, ended) = bound.take()
                    if let failure { group[0].partition.syncFailed(failure, in: directory) }
                    ended()
                }
                guard !manifests.isEmpty else { return finish(failure) }
                // Sync the logs' manifest files only after the segments, because a manifest file may declare batches
                // durable only after these batches are synced. A missing manifest file is not an error, because a full
                // disk may have prevented its creation.
                directory.flusher.sync([], paths: manifests, on: loop) {
                    finish($0?.kind == .notFound ? nil : $0)
                }
            }
        }
    }
}
