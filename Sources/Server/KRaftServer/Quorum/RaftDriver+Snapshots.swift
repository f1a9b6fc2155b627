internal import Bytes
internal import InternalRecords
internal import LogDirectories
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Raft
internal import ServerCore
internal import Telemetry

/// The methods that write local metadata snapshots (KIP-630). The snapshot thread writes the metadata image to a file.
/// The driver then notifies the Raft state machine, and deletes obsolete snapshots and log segments.
extension RaftDriver {
    private func committedBytes(from offset: Offset) -> Int64 {
        do throws(LogError) {
            return try store.log.bytes(from: offset, upTo: deliveredEnd)
        } catch {
            fail("\(error)")
            return 0
        }
    }

    /// The result of writing a snapshot, passed back from the snapshot thread.
    private struct SnapshotWriteResult: Sendable {
        let file: RaftLogState.Snapshot
        /// All snapshots on disk, oldest first, including the new one.
        let all: [SnapshotRetention.Snapshot]
    }

    /// Writes a snapshot of the cluster metadata up to `position`, which must be the end of a batch. This driver must
    /// already have delivered that batch to the event loop that applies the metadata records.
    ///
    /// - Parameter records: Returns the snapshot's records. Called on the snapshot thread.
    func writeSnapshot(
        at position: MetadataPosition, completion: @escaping (Bool) -> Void,
        of records: @escaping @Sendable () -> [MetadataRecord]
    ) {
        let id = OffsetAndEpoch(
            offset: position.lastOffset.next, epoch: LeaderEpoch(position.term.rawValue))
        precondition(id.offset <= deliveredEnd, "a snapshot must contain only delivered records")
        // Skip the snapshot if it is obsolete. Since this snapshot was requested, the node may have replaced its log
        // with a newer snapshot from the leader.
        guard id.offset >= raft.log.start else { return completion(true) }
        let membership = raft.log.voters.membership(before: id.offset)
        let known = raft.log.snapshots
        let files = store.files
        let bound = LoopBound((driver: self, done: completion), on: loop)
        snapshotFlusher.perform {
            let outcome: Result<SnapshotWriteResult, LogError>
            do throws(LogError) {
                let snapshot = MetadataSnapshot(
                    id: id, records: records(), membership: membership,
                    timestamp: position.timestamp)
                let file = RaftLogState.Snapshot(
                    id: id, bytes: try MetadataStore.write(snapshot, to: files))
                let all = (known + [file]).map { Self.retentionEntry($0, in: files) }
                outcome = .success(SnapshotWriteResult(file: file, all: all))
            } catch {
                outcome = .failure(error)
            }
            bound.post { $0.driver.snapshotWritten(outcome, $0.done) }
        }
    }

    /// Reads a snapshot's timestamp for retention. An unreadable one counts as expired, which is safe because a newer
    /// snapshot exists.
    private static func retentionEntry(
        _ snapshot: RaftLogState.Snapshot, in files: LogDirectories.SnapshotStore
    ) -> SnapshotRetention.Snapshot {
        var written: Timestamp?
        do throws(LogError) {
            if let reader = try files.open(snapshot.id) {
                defer { reader.file.close() }
                let start = try reader.read(at: 0, count: MetadataSnapshot.headerBytesMax)
                do throws(MetadataBatchError) {
                    written = try MetadataSnapshot.timestamp(in: start)
                } catch {
                    written = nil
                }
            }
        } catch {
            written = nil
        }
        return SnapshotRetention.Snapshot(
            id: snapshot.id, bytes: snapshot.bytes, timestamp: written ?? Timestamp(0))
    }

    private func snapshotWritten(
        _ outcome: Result<SnapshotWriteResult, LogError>, _ done: (Bool) -> Void
    ) {
        guard !isStopped else { return }
        switch outcome {
        case .failure(let error):
            // This is not fatal. The log still has all records, and the snapshot is retried.
            node.log.error("snapshotWriteFailed", ["directory": store.directory, "cause": error])
            done(false)
        case .success(let written):
            let file = written.file
            node.log.info(
                "snapshotWritten", ["offset": file.id.offset.rawValue, "bytes": file.bytes])
            handle { raft, _, _ in
                // A newer snapshot from the leader may have been installed in the meantime.
                if file.id.offset >= raft.log.start { raft.snapshotCreated(file) }
            }
            applyRetention(written.all)
            done(true)
        }
    }

    // MARK: Cleaning

    private func applyRetention(_ snapshots: [SnapshotRetention.Snapshot]) {
        let count = retention.removableCount(of: snapshots, now: loop.wallTime) { index in
            committedBytes(from: snapshots[index].id.offset)
        }
        guard count > 0 else { return }
        let oldest = snapshots[count].id
        handle { [weak self] raft, _, _ in
            guard raft.log.snapshots.contains(where: { $0.id == oldest }) else { return }
            // Do not advance the log start beyond the durable end, because those records must still be flushed.
            guard oldest.offset > raft.log.start, oldest.offset <= raft.log.durableEnd else {
                return
            }
            guard self?.deleteLogPrefix(below: oldest) == true else { return }
            raft.logStartAdvanced(to: oldest.offset, oldest: oldest)
        }
    }

    /// Deletes the log segments and the snapshots that precede `oldest`.
    private func deleteLogPrefix(below oldest: OffsetAndEpoch) -> Bool {
        var removal: SegmentRemoval?
        do throws(LogError) {
            _ = try store.log.advanceLogStart(to: oldest.offset)
            removal = try store.log.deleteSegmentsBelowStart()
        } catch {
            fail("\(error)")
            return false
        }
        let (segments, files, fileSystem, log) = (removal, store.files, store.fileSystem, node.log)
        flusher.perform {
            do throws(LogError) {
                try files.removeAll(before: oldest)
                do throws(FileError) {
                    try segments?.perform(on: fileSystem)
                } catch {
                    throw LogError.file(error)
                }
            } catch {
                // The files are found again at the next startup. Until then they only use disk space.
                log.warn("oldMetadataDeleteFailed", ["cause": error])
            }
        }
        return true
    }
}
