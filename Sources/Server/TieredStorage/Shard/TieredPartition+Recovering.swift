internal import Configuration
internal import LogIntegrity
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import RemoteStorage
internal import Replicas
internal import Replication
internal import ServerCore
internal import Telemetry

/// Recovers a tiered replica that has lost local data, using the segments in the bucket
/// (docs/design/tiered-storage.md).
extension TieredPartition {
    /// The delay before a replica that waits to become the leader checks again whether its log has restarted.
    private static let restartCheckDelay = Duration.milliseconds(100)
    private static let unindexedRecordsMessage =
        "The bucket has records of this partition, but the topic does not enable tiered storage, and "
        + "\(RemoteLogMetadataTopic.name) lacks the segments. Set remote.storage.enable=true, and run martlet "
        + "tiered-storage repair."

    /// The loss of metadata that prevents this replica from uploading segments and from deleting local segments, or nil
    /// if no loss was detected.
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
            + "replica neither uploads nor deletes its segments."
        return RemoteLogFailure(.metadata, message)
    }

    /// True if log recovery seems to have mistaken this partition for a tiered partition. The log is expected to start
    /// in remote storage, but the topic has tiering disabled and the partition has no remote log metadata.
    ///
    /// This mistake can happen if a log has no Martlet manifest file, for example because Apache Kafka wrote the log.
    /// Recovery then takes the log start offset from the checkpoint file. If that offset is below the first local
    /// segment, recovery assumes that the earlier records are in remote storage. However, the checkpoint may simply be
    /// outdated or missing (docs/design/tiered-storage.md).
    var wasNeverTiered: Bool {
        partition.log.remoteStartOffset != nil && partition.settings.tiering == nil && isLoaded
            && service.metadata[name.key] == nil && service.metadata.loss == nil
    }

    /// Advances the log start offset to the first local segment, if a listing of the bucket confirms that the partition
    /// has no remote segment.
    func forgetRemoteStartIfBucketIsEmpty() {
        guard checkingBucket.mayStart(at: context.loop.now) else { return }
        checkingBucket.isRunning = true
        let resume = context.callback { [self] (result: Result<Offset?, RemoteStorageError>) in
            var failure: RemoteLogFailure?
            switch result {
            case .failure(let error): failure = RemoteLogFailure(error)
            case .success(nil): if isCurrent, wasNeverTiered { partition.forgetRemoteSegments() }
            case .success: failure = RemoteLogFailure(.metadata, Self.unindexedRecordsMessage)
            }
            finish(\.checkingBucket, "checkLogStart", failure) {}
        }
        service.storage.findUploadedEnd(
            topic: name.topic.text, topicID: name.key.topicID.uuid, partition: name.key.partition,
            completion: resume)
    }

    /// Makes an elected replica the leader once its log is known to reach the end of the remote segments.
    func prepareToLead() {
        guard isCurrent, partition.isWaitingToLead, recovering.mayStart(at: context.loop.now)
        else { return }
        guard partition.settings.tiering != nil else { return partition.startLeading() }
        guard isLoaded || service.metadata.loss != nil else {
            // The metadata is not loaded yet. If loading has failed and the log shows no sign of data loss, compare the
            // log with the objects in the bucket instead. Without this fallback, an outage of the metadata topic would
            // also make this partition unavailable.
            let log = partition.log
            let looksIntact = log.size > 0 && !log.health.isIncomplete
            if loading.failure != nil, looksIntact { leadIfLogReachesBucketEnd() }
            return
        }
        guard hasDiscoveredSegments || service.metadata.loss != nil else {
            return discoverSegments()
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

    private func discoverSegments() {
        let end = { [self] (failure: RemoteLogFailure?) in
            hasDiscoveredSegments = failure == nil
            finish(\.recovering, "startLeader", failure) { [self] in prepareToLead() }
        }
        discovery { [self] failure in
            guard failure == nil, isCurrent, remoteLog().leaderStart(in: leaderEpoch) != nil else {
                return end(failure)
            }
            screening().screenRestart(then: end)
        }.start()
    }

    private func screening() -> SegmentScreening {
        SegmentScreening(of: partition, service: service, remoteLog: remoteLog)
    }

    /// Creates a search of the bucket for segments that are missing from the remote log metadata, and sets
    /// `recovering.isRunning`. The caller must start the search.
    private func discovery(completion: @escaping (RemoteLogFailure?) -> Void) -> SegmentDiscovery {
        recovering.isRunning = true
        let log = partition.log
        let discovery = SegmentDiscovery(
            of: name, logEnd: log.logEndOffset, leaderEpoch: leaderEpoch, service: service,
            screening: screening(),
            context: context, completion: completion)
        let (number, boundary) = (name.key.partition, restoreBoundary)
        let localStart = log.logEndOffset > .zero ? log.logStartOffset : nil
        discovery.localRecordsStart = log.size > 0 ? localStart : nil
        discovery.isExcluded = {
            boundary?.excludes($0, of: number, localStart: localStart) == true
        }
        // A topic that was restored from a backup can read its older records from remote segments that the original
        // cluster uploaded. Keep these segments, even if the original cluster marked them as deleted after the backup
        // was taken.
        if let boundary, let localStart, log.earliestOffset < localStart {
            let attached = log.earliestOffset..<localStart
            discovery.isNeeded = { boundary.isOfSource($0) && attached.overlaps($0.offsets) }
        }
        return discovery
    }

    private var restoreBoundary: RestoreBoundary? {
        context.image.config(RestoreSettings.boundaryName, of: ConfigResource(.topic, name.topic))
            .flatMap { RestoreBoundary(parsing: $0, of: name.key.topicID) }
    }

    /// True if this partition was restored from a backup, and its remote log metadata is still incomplete.
    ///
    /// A restored partition can use the remote segments in the original cluster's bucket. The leader must first add
    /// these segments to this cluster's remote log metadata (docs/design/backup.md).
    var lacksAttachedSegments: Bool {
        guard isLoaded, service.metadata.loss == nil, let gap = remoteLog().offsetsWithoutMetadata,
            let boundary = restoreBoundary
        else { return false }
        return gap.lowerBound < boundary.endOffset(of: name.key.partition)
    }

    /// Adds the segments of a restored partition to the remote log metadata. A partition that was restored from a
    /// backup can use segments in the original cluster's bucket, and this method searches the bucket for these
    /// segments. The leader continues to accept writes during the search.
    func indexAttachedSegments() {
        guard mayLead, recovering.mayStart(at: context.loop.now), lacksAttachedSegments else {
            return
        }
        discovery { [self] failure in
            // If listing the segments in the bucket has failed, the next run of the periodic tasks lists them again.
            finish(\.recovering, "indexAttachedSegments", failure ?? missingMetadata) {}
            wakeReaders()
        }.listSegments()
    }

    /// Lets this newly elected leader start serving if its local log reaches at least the end offset of the segments in
    /// remote storage (docs/design/tiered-storage.md).
    private func leadIfLogReachesBucketEnd() {
        guard checkingBucket.mayStart(at: context.loop.now) else { return }
        checkingBucket.isRunning = true
        let resume = context.callback { [self] (result: Result<Offset?, RemoteStorageError>) in
            // If the metadata was loaded in the meantime, ignore this result. `prepareToLead` then checks the log
            // against the metadata.
            guard isCurrent, !isLoaded else { return }
            let failure = reasonToWait(uploadedEnd: result)
            finish(\.checkingBucket, "startLeader", failure) { [self] in
                if failure == nil { partition.startLeading() } else { prepareToLead() }
            }
        }
        service.storage.findUploadedEnd(
            topic: name.topic.text, topicID: name.key.topicID.uuid, partition: name.key.partition,
            completion: resume)
    }

    /// Returns the reason why the replica must wait for the metadata topic, or nil if the replica may lead.
    private func reasonToWait(uploadedEnd: Result<Offset?, RemoteStorageError>) -> RemoteLogFailure?
    {
        let log = partition.log
        let finding: String
        switch uploadedEnd {
        case .failure(let error): finding = "the bucket cannot be checked: \(error.description)"
        case .success(let end?):
            guard end > log.logEndOffset else { return nil }
            finding =
                "the log ends at offset \(log.logEndOffset.rawValue), but the bucket has the records "
                + "below offset \(end.rawValue)."
        case .success(nil):
            // The log may be stale even so, because the store may be unmounted, or all segments may have expired.
            finding = "the bucket has no segment with which the log can be compared."
        }
        return RemoteLogFailure(
            .metadata, "\(RemoteLogMetadataTopic.name) is unavailable, and \(finding)")
    }

    /// Calls `prepareToLead` again after a delay. The log may not have restarted yet, because a restart can wait for a
    /// checkpoint to be written or for the old records to be set aside.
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

    /// Starts to restore the producer state at the start of the local log, if the log has lost its producer snapshot.
    func restoreProducers() {
        guard partition.log.lacksProducerState, role != .idle,
            recovering.mayStart(at: context.loop.now),
            let segment = remoteLog().segmentBeforeLocalLog()
        else { return }
        // If this attempt fails, the next run of the periodic tasks retries it.
        download(segment, "restoreProducers", next: {}).restoreProducers()
    }

    /// Marks a recovery as running, and returns the download of the state of `segment`. The caller must start the
    /// download. `next` runs immediately after a success, or after a backoff if the download fails.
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
