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
    /// A new leader cannot serve all committed records until `min.insync.replicas` replicas have stored the records of
    /// earlier leader epochs. A follower with a full disk is therefore allowed to write such records to its reserved
    /// disk space.
    ///
    /// The follower uses the reserved space for these records only if the leader needs this follower: either the
    /// follower is in the ISR, or the ISR has fewer than `min.insync.replicas` members.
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

    /// Returns true if this replica is the leader and allows a follower with a full disk to join the ISR. `offset` is
    /// the offset that the follower has reached.
    func admitsFullFollower(at offset: Offset) -> Bool {
        leader?.admitsFullFollower(at: offset, receivesWrites: isWritableOnFullDisk) == true
    }

    private var isReserveAvailable: Bool { directory.reserve?.admits(reservePurpose) == true }
}
