internal import Bytes
internal import LogManager
internal import LogStorage
internal import Model
internal import Records
internal import Replication
internal import ServerCore

/// The appends that may use the `DiskReserve` while the log directory is full (docs/design/storage.md).
extension Partition {
    /// The purpose for which this partition uses the reserve.
    var reservePurpose: DiskReserve.Purpose {
        InternalTopics.contains(name.topic) ? .coordinatorState : .recovery
    }

    /// True if all records of the partition may use the reserve. This includes the remote log metadata topic, because
    /// tiered storage can free disk space only if it can write to that topic.
    var isWritableOnFullDisk: Bool {
        InternalTopics.contains(name.topic) || name.topic == .remoteLogMetadataTopic
    }

    /// Returns true if the leader has space for a batch. A transaction marker may use the reserve, because
    /// `read_committed` consumers wait for it.
    func hasSpaceAsLeader(isTransactionMarker: Bool) -> Bool {
        guard directory.isFull else { return true }
        return (isTransactionMarker || isWritableOnFullDisk) && isReserveAvailable
    }

    /// Returns true if the follower has space for fetched records. Records of earlier leader epochs may use the reserve
    /// if the partition needs this replica, because a new leader serves all committed records only after
    /// `min.insync.replicas` replicas have reached its epoch.
    func hasSpaceAsFollower(for records: SharedBytes) -> Bool {
        guard directory.isFull else { return true }
        guard isReserveAvailable else { return false }
        guard !isWritableOnFullDisk else { return true }
        let isr = assigned.inSyncReplicas
        let isNeeded = isr.contains(context.nodeID) || isr.count < settings.minInSync
        var batches = RecordBatchSequence(records)
        do throws(RecordBatchError) {
            guard isNeeded, let header = try batches.next()?.header else { return false }
            // The exception for earlier epochs does not apply to a mirrored log, because all its records have earlier
            // epochs.
            return header.isControl
                || !keepsSourceEpochs && header.partitionLeaderEpoch < assigned.leaderEpoch
        } catch {
            // Report no space for now. Once the disk has space, the append rejects the corrupt batch.
            return false
        }
    }

    /// Returns true if a follower whose disk is full may join the ISR of this leader.
    func admitsFullFollower(at offset: Offset) -> Bool {
        leader?.admitsFullFollower(at: offset, receivesWrites: isWritableOnFullDisk) == true
    }

    private var isReserveAvailable: Bool { directory.reserve?.admits(reservePurpose) == true }
}
