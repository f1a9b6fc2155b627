internal import Bytes
internal import LogManager
internal import LogStorage
internal import Model
internal import Records
internal import Replication
internal import ServerCore

/// Decides which appends may use the reserved disk space (`DiskReserve`) while the log directory is full
/// (docs/design/storage.md).
extension Partition {
    /// The category of this partition's writes when the disk is full. The category determines how much of the reserved
    /// disk space the writes may use.
    var reservePurpose: DiskReserve.Purpose {
        InternalTopics.contains(name.topic) ? .coordinatorState : .recovery
    }

    /// True if all writes to this partition may use the reserved disk space when the disk is full. This applies to the
    /// internal topics. It also applies to `__remote_log_metadata`, because tiered storage must write to that topic
    /// before it can free disk space.
    var isWritableOnFullDisk: Bool {
        InternalTopics.contains(name.topic) || name.topic == .remoteLogMetadataTopic
    }

    /// Returns true if the leader has disk space for a batch. On a full disk, a transaction marker may use the reserved
    /// space, because `read_committed` consumers are blocked until the marker is written.
    func hasSpaceAsLeader(isTransactionMarker: Bool) -> Bool {
        guard directory.isFull else { return true }
        return (isTransactionMarker || isWritableOnFullDisk) && isReserveAvailable
    }

    /// Returns true if the follower has disk space for fetched records.
    ///
    /// If the disk is full, records of earlier leader epochs may still be written to the broker's emergency reserve of
    /// disk space. These records are urgent: a new leader cannot advance its high watermark until `min.insync.replicas`
    /// replicas have stored them.
    ///
    /// This exception applies only if the follower is in the ISR, or if the ISR has fewer than `min.insync.replicas`
    /// members.
    func hasSpaceAsFollower(for records: SharedBytes) -> Bool {
        guard directory.isFull else { return true }
        guard isReserveAvailable else { return false }
        guard !isWritableOnFullDisk else { return true }
        let isr = assigned.inSyncReplicas
        let isNeeded = isr.contains(context.nodeID) || isr.count < settings.minInSync
        var batches = RecordBatchSequence(records)
        do throws(RecordBatchError) {
            guard isNeeded, let header = try batches.next()?.header else { return false }
            // Two kinds of batches are allowed to use the reserved disk space:
            //
            // - Transaction markers.
            // - Batches from an earlier leader epoch. A new leader cannot serve all committed records until enough
            //   followers have stored these batches.
            //
            // The second rule does not apply to a mirrored log. Its batches carry the source cluster's leader epochs,
            // which cannot be compared with the local leader epoch.
            return header.isControl
                || !keepsSourceEpochs && header.partitionLeaderEpoch < assigned.leaderEpoch
        } catch {
            // Do not use the reserved disk space for a corrupt batch. The error need not be reported here: once the
            // disk has free space again, the regular append rejects the batch.
            return false
        }
    }

    /// Returns true if a follower may join the ISR although its disk is full. `offset` is the offset that the follower
    /// has reached. Returns false if this replica is not the leader.
    func admitsFullFollower(at offset: Offset) -> Bool {
        leader?.admitsFullFollower(at: offset, receivesWrites: isWritableOnFullDisk) == true
    }

    private var isReserveAvailable: Bool { directory.reserve?.admits(reservePurpose) == true }
}
