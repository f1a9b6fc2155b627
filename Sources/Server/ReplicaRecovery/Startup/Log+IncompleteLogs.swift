internal import LogStorage
internal import Model
internal import Telemetry

extension Log {
    /// Reports in the server log that a partition may lack records that had been synced, according to log recovery. If
    /// the loss is only suspected and no record is known to be missing, the event has the level `info` instead of
    /// `error`.
    func incompleteLogFound(_ opened: PartitionLog, _ loss: ReplicaHealth.Loss) {
        let report = opened.recoveryReport
        let doubt = [RecoveryBranch.manifestLost, .journalNotReplayed].first(
            where: report.branches.contains)
        if let doubt, loss.provenEnd <= opened.logEndOffset, report.firstCorruption == nil {
            return info("logUnconfirmed", ["partition": opened.partition, "cause": doubt.rawValue])
        }
        error(
            "logCorrupt",
            [
                "partition": opened.partition, "logEnd": opened.logEndOffset.rawValue,
                "synced": loss.provenEnd.rawValue, "fault": report.firstCorruption ?? "none",
            ])
    }
}
