internal import LogDirectories
internal import LogIntegrity
internal import LogStorage
package import Model
internal import Ports
internal import Replication
internal import ServerCore

/// Handles the loss of a log's oldest segments, which operators often remove by hand when a disk is full. Kafka then
/// serves the remaining records. Martlet does the same once it knows that no replica has the removed records.
extension Partition {
    /// Returns the end of the missing records that include `offset`, or nil if that offset is not missing.
    func endOfMissingRecords(at offset: Offset) -> Offset? {
        log.health.missingRanges.first { $0.offsets.contains(offset) }?.offsets.upperBound
    }

    /// Advances a leader's log start offset beyond the records that all replicas have lost, and reports the loss.
    ///
    /// - Parameter missingEnds: The end of the missing records at the log start offset, for each other replica that has
    ///   reported such records.
    package func skipMissingLogStart(missingEnds: [BrokerID: Offset]) {
        // A higher log start offset would also delete the remote segments of a tiered log.
        guard leader != nil, pendingLogStart == nil, !context.isDeletionHeld,
            settings.tiering == nil, log.remoteStartOffset == nil,
            var end = endOfMissingRecords(at: log.logStartOffset)
        else { return }
        for replica in assigned.replicas where replica != context.nodeID {
            if let missingEnd = missingEnds[replica] {
                end = min(end, missingEnd)
                continue
            }
            // A follower that fetches from the log start offset has an empty log, so it lacks the records too.
            guard let followerEnd = leader?.acknowledgedEnd(of: replica),
                followerEnd <= log.logStartOffset
            else { return }
        }
        guard end > log.logStartOffset else { return }
        reportLostRecords(.missingFiles, offsets: log.logStartOffset..<end) {}
        pendingLogStart = end
        applyPendingLogStart()
    }
}
