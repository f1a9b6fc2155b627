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
    /// The purpose for which this partition may use the reserved disk space when its log directory is full.
    var reservePurpose: DiskReserve.Purpose {
        InternalTopics.contains(name.topic) ? .coordinatorState : .recovery
    }

    /// True if any record of this partition may use the reserved disk space when the disk is full. This applies to the
    /// internal topics and to `__remote_log_metadata`, because tiered storage can free disk space only if it can write
    /// to that topic.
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
    /// On a full disk, the follower is allowed to use the reserved disk space for records of earlier leader epochs. A
    /// new leader depends on this: it cannot serve all committed records until `min.insync.replicas` replicas have
    /// stored the records that precede its epoch.
    ///
    /// This exception applies only if the leader needs this follower, that is, if the follower is in the ISR or the ISR
    /// has fewer than `min.insync.replicas` members.
    func hasSpaceAsFollower(for records: SharedBytes) -> Bool {
        guard directory.isFull else { return true }
        guard isReserveAvailable else { return false }
        guard !isWritableOnFullDisk else { return true }
        let isr = assigned.inSyncReplicas
        let isNeeded = isr.contains(context.nodeID) || isr.count < settings.minInSync
        var batches = RecordBatchSequence(records)
        do throws(RecordBatchError) {
            guard isNeeded, let header = try batches.next()?.header else { return false }
            // Allow the reserved disk space for transaction markers and for batches of earlier leader epochs. A new
            // leader cannot serve all committed records until enough followers have stored these earlier batches. In a
            // mirrored log, allow only markers: the batches carry the source cluster's leader epochs, which cannot be
            // compared with the local leader epoch.
            return header.isControl
                || !keepsSourceEpochs && header.partitionLeaderEpoch < assigned.leaderEpoch
        } catch {
            // Do not use the reserved disk space for a corrupt batch. The error need not be reported here: once the
            // disk has free space again, the regular append rejects the batch.
            return false
        }
    }

    /// Returns true if this replica is the leader and allows a follower with a full disk to join the ISR. `offset` is
    /// the offset that the follower has reached.
    func admitsFullFollower(at offset: Offset) -> Bool {
        leader?.admitsFullFollower(at: offset, receivesWrites: isWritableOnFullDisk) == true
    }

    private var isReserveAvailable: Bool { directory.reserve?.admits(reservePurpose) == true }
}
