internal import LogIntegrity
internal import LogStorage
internal import Model
internal import Telemetry

extension Log {
    /// Writes a server log message after log recovery has found that a partition may have lost synced records.
    ///
    /// The message has the level `error` if there is evidence of a loss. It has the level `info` if recovery merely
    /// cannot verify that the log is complete. That happens if the log's manifest file is lost, or if the journal was
    /// not replayed.
    func incompleteLogFound(_ opened: PartitionLog, _ loss: ReplicaHealth.Loss) {
        let report = opened.recoveryReport
        // After a second restart, only the manifest still shows that a journal was lost.
        let doubt =
            [RecoveryBranch.manifestLost, .journalNotReplayed].first(
                where: report.branches.contains)
            ?? (loss.isJournalLost ? .journalNotReplayed : nil)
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
