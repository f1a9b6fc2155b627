internal import Configuration
internal import LogStorage
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import Replicas
internal import Replication
internal import ServerCore
internal import Telemetry

/// The recovery of a replica that has lost local data (decision 0267).
extension TieredPartition {
    /// The delay before a waiting leader checks again whether its log has restarted.
    private static let restartCheckDelay = Duration.milliseconds(100)

    /// The reason why the replica must neither upload segments nor delete local segments, or nil.
    var metadataLoss: RemoteLogFailure? {
        var loss = service.metadata.loss ?? missingMetadata
        loss?.time = context.loop.wallTime
        return loss
    }

    private var missingMetadata: RemoteLogFailure? {
        guard isLoaded, partition.settings.tiering != nil,
            let offsets = remoteLog().offsetsWithoutMetadata
        else { return nil }
        let (first, end) = (offsets.lowerBound.rawValue, offsets.upperBound.rawValue)
        let message =
            "\(RemoteLogMetadataTopic.name) has no segments for offsets \(first) to \(end - 1), so this "
            + "replica neither uploads nor deletes its segments. Restore that topic, or give up the records "
            + "below offset \(end) with martlet delete-records."
        return RemoteLogFailure(.metadata, message)
    }

    /// Makes an elected replica the leader once its log is known to reach the end of the remote segments.
    func prepareToLead() {
        guard isCurrent, partition.isWaitingToLead, recovering.mayStart(at: context.loop.now)
        else { return }
        guard partition.settings.tiering != nil else { return partition.startLeading() }
        guard isLoaded || service.metadata.loss != nil else {
            // If the metadata topic is unavailable, a log that shows no sign of data loss becomes leader without the
            // check. Otherwise the partition would be unavailable too.
            let log = partition.log
            let looksIntact = log.size > 0 && !log.recoveryReport.hasLostSyncedData
            if loading.failure != nil, looksIntact { partition.startLeading() }
            return
        }
        let remote = remoteLog()
        let start = remote.leaderStartOffset(in: leaderEpoch)
        if let segment = remote.leaderStart(in: leaderEpoch), segment.endOffset >= start {
            let first = remote.list.segments.first { $0.state == .copyFinished } ?? segment
            return restartLog(after: segment, startingAt: max(start, first.startOffset))
        }
        partition.restoreLogStart(start)
        guard partition.log.earliestOffset >= start else { return prepareToLeadLater() }
        partition.startLeading()
    }

    /// Repeats the check, because a restart of the log may wait for a checkpoint, or for records to be set aside.
    private func prepareToLeadLater() {
        recovering.retryTime = context.loop.now + Self.restartCheckDelay
        context.loop.scheduleTimer(at: recovering.retryTime) { [self] in prepareToLead() }
    }

    private func restartLog(after segment: RemoteSegmentMetadata, startingAt start: Offset) {
        context.node.log.write(
            .warn, "leaderRestartsFromRemoteSegments", peer: partition.name.description,
            [
                "partition": partition.name, "logEnd": partition.log.logEndOffset.rawValue,
                "remoteEnd": segment.endOffset.rawValue,
                "cause": "The log ends below the remote segments. Later records may be lost.",
            ])
        download(segment, "startLeader", next: prepareToLeadLater).restartLog(startingAt: start)
    }

    /// Starts to restore the producer state at the start of the local log, if the log has lost its snapshot.
    func restoreProducers() {
        guard partition.log.lacksProducerState, role != .idle,
            recovering.mayStart(at: context.loop.now),
            let segment = remoteLog().segmentBeforeLocalLog()
        else { return }
        // If this attempt fails, the next run of the periodic tasks retries it.
        download(segment, "restoreProducers", next: {}).restoreProducers()
    }

    /// Begins a recovery from `segment`. `next` runs immediately after a success, or after a backoff if the download
    /// fails.
    private func download(
        _ segment: RemoteSegmentMetadata, _ operation: String, next: @escaping () -> Void
    ) -> SegmentStateDownload {
        recovering.isRunning = true
        return SegmentStateDownload(
            segment: segment, partition: partition, service: service,
            isWanted: { [self] in isCurrent },
            completion: { [self] failure in finish(\.recovering, operation, failure, next: next) })
    }
}
