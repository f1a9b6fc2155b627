internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import ServerCore

/// The rule that a replica never appends below an offset that its directory's checkpoint files may contain.
///
/// After a crash, the broker treats the records below the checkpointed recovery point as synced, and the records below
/// the checkpointed high watermark as committed. Neither is true for records that replace a removed end of the log.
extension Partition {
    /// Returns the high watermark for a checkpoint write, and records that the file may contain this value from now on.
    func beginHighWatermarkCheckpoint() -> Offset {
        maxCheckpointedHighWatermark = max(maxCheckpointedHighWatermark, highWatermark)
        return highWatermark
    }

    /// Requests a rewrite of the checkpoint files if the log has become shorter, for example after a truncation. The
    /// rewrite is needed if the files have a higher recovery point than the log, or a high watermark beyond the log end
    /// offset. Appends are blocked until the files have been rewritten.
    func lowerCheckpointsToLogEnd() {
        if log.logEndOffset < maxCheckpointedHighWatermark {
            // The recovery point of a log with stale entries stays unknown until all checkpoint files are rewritten.
            directory.markCheckpointsStale(name)
            log.markRecoveryPointUnknown()
            maxCheckpointedHighWatermark = highWatermark
        }
        if log.isRecoveryPointLowered { context.controlPlane?.run { $0.requestCheckpoints() } }
    }

    /// Syncs the log and then requests new checkpoint files, without waiting for the periodic checkpoint. Calls `done`
    /// after the sync.
    package func advanceRecoveryPoint(_ done: @escaping () -> Void) {
        replicaManager.groupCommit.writeBack(of: directory).checkpointNow(self) { [context] in
            context.controlPlane?.run { $0.requestCheckpoints() }
            done()
        }
    }
}
