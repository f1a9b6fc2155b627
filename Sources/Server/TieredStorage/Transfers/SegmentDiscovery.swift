internal import Health
internal import Model
internal import ObjectAccess
internal import Ports
internal import RemoteLogMetadata
internal import RemoteStorage
internal import Replicas
internal import ServerCore
internal import Telemetry

/// A search for remote segments that are missing from the remote log metadata (docs/design/tiered-storage.md). A newly
/// elected leader searches the tiered storage bucket for segments that end after both the local log and the last known
/// remote segment. The leader then *indexes* these segments, which means that it adds them to the metadata.
///
/// Such segments exist if the bucket already had data for the topic when the topic was created. They also exist if both
/// the local log and the metadata have lost records.
///
/// Use this class only on the partition's event loop.
final class SegmentDiscovery {
    private typealias Candidate = (metadata: RemoteSegmentMetadata, isDeleted: Bool)

    /// How long a newly elected leader waits for the object store's first response. After this timeout, the leader
    /// starts to serve the partition without having searched the bucket for segments. There is no timeout if the
    /// replica may have lost data, because the leader could otherwise reuse the offsets of segments in the bucket.
    private static let listingTimeout = Duration.seconds(3)
    private static let objectsMax = 3_000_000
    /// The number of remote segments that are processed together. Their manifest objects are read concurrently, and the
    /// segments are then added to `__remote_log_metadata` in one append.
    private static let batchSize = 8

    private let name: RemotePartitionName
    private let logEnd: Offset
    private let leaderEpoch: LeaderEpoch
    private let service: RemoteLogService
    private let screening: SegmentScreening
    private let context: ShardContext
    private var completion: ((RemoteLogFailure?) -> Void)?
    private var timer: TimerID?
    /// The segments that were found in the bucket, but have not been added to the remote log metadata yet. Their
    /// manifests have already been read.
    private var candidates: [Candidate] = []
    /// The offset of the replica's first local record, or nil if the replica has no local records.
    var localRecordsStart: Offset?
    /// Returns true if a segment in the bucket must not be added to the remote log metadata.
    var isExcluded: (RemoteSegmentMetadata) -> Bool = { _ in false }
    /// A function that returns true if the partition still needs the given remote segment. `SegmentDiscovery` accepts a
    /// needed segment even if the segment is marked as deleted in the bucket.
    ///
    /// For example, a topic that was restored from a backup can use remote segments of the original cluster. The
    /// original cluster may have marked these segments as deleted since the backup.
    var isNeeded: (RemoteSegmentMetadata) -> Bool = { _ in false }

    /// Creates a search for a partition's segments that are in the bucket but missing from the remote log metadata.
    /// `leaderEpoch` is the leader epoch during which the search runs.
    ///
    /// - Parameter completion: Called once, with the error if the search has failed. A nil argument means that the
    ///   search has completed or was skipped. The replica may then use the remote log metadata.
    init(
        of name: RemotePartitionName, logEnd: Offset, leaderEpoch: LeaderEpoch,
        service: RemoteLogService, screening: SegmentScreening, context: ShardContext,
        completion: @escaping (RemoteLogFailure?) -> Void
    ) {
        (self.name, self.logEnd, self.leaderEpoch) = (name, logEnd, leaderEpoch)
        (self.service, self.context, self.completion) = (service, context, completion)
        self.screening = screening
    }

    private var list: RemoteSegmentList? { service.metadata[name.key] }

    func start() {
        // A new leader searches the bucket for segments that are missing from the remote log metadata. If the object
        // store is unavailable, the leader normally skips the search, so that producers are not blocked.
        //
        // The leader must not skip the search if its log is empty, or if a known remote segment ends after the local
        // log. In that case, the bucket may also hold unknown segments with even higher offsets. A leader that skipped
        // the search would reuse these offsets for new records.
        let isBehindIndex =
            list?.segments.contains { $0.state == .copyFinished && $0.endOffset >= logEnd } == true
        let hasHistory = logEnd > .zero && !isBehindIndex
        if hasHistory {
            timer = context.loop.scheduleTimer(at: context.loop.now + Self.listingTimeout) {
                [self] in
                timer = nil
                skip(because: "The store has not responded within \(Self.listingTimeout.rounded).")
            }
        }
        let resume = context.callback { [self] (result: Result<Offset?, RemoteStorageError>) in
            if let timer = timer.take() { context.loop.cancelTimer(timer) }
            guard completion != nil else { return }
            switch result {
            case .success(let end):
                let indexedEnd = list?.segments.map(\.offsets.upperBound).max() ?? .zero
                if end ?? .zero > max(logEnd, indexedEnd) { listSegments() } else { finish(nil) }
            // The lookup of the highest uploaded offset has failed on a damaged segment manifest. Fall back to listing
            // all of the partition's segments, so that the intact segments are still found.
            case .failure(let error) where error.isDamage: listSegments()
            case .failure(let error) where hasHistory: skip(because: error.description)
            case .failure(.encryption): listSegments()
            case .failure(let error): finish(RemoteLogFailure(error))
            }
        }
        service.storage.findUploadedEnd(
            topic: name.topic.text, topicID: name.key.topicID.uuid, partition: name.key.partition,
            from: list?.segments.last { $0.state == .copyFinished }?.startOffset ?? .zero,
            completion: resume)
    }

    private func finish(_ failure: RemoteLogFailure?) { completion.take()?(failure) }

    /// Lets the replica become the leader without first comparing its log with the segments in the bucket.
    ///
    /// This method logs a warning. If the bucket has records that the replica has lost, the replica might assign their
    /// offsets to new records.
    private func skip(because cause: String) {
        let consequence =
            "The replica leads without comparing its log with the bucket. If its log and "
            + "\(RemoteLogMetadataTopic.name) have both lost records, the replica reuses the offsets of "
            + "uploaded records."
        context.node.log.write(
            .warn, "bucketCheckSkipped", peer: "partition",
            [
                "partition": TopicPartition(name.topic, name.key.partition), "cause": cause,
                "consequence": consequence,
            ])
        finish(nil)
    }

    /// True if this cluster has only read access to the bucket, or if another cluster is known to own the bucket. In
    /// both cases this cluster uploads nothing, so any new segment in the bucket comes from another cluster.
    private var isBucketOfOtherCluster: Bool {
        context.isBucketReadOnly || service.ownership.denial?.reason == .otherCluster
    }

    /// Lists the partition's segments in the bucket, and adds the missing segments to the remote log metadata. Some
    /// segments are not added, for example incomplete uploads and segments that conflict with the local log.
    func listSegments() {
        let keys = service.storage.keys
        let resume = context.callback {
            [self] (result: Result<BucketInventory, ObjectStorageError>) in
            switch result {
            case .failure(let error): finish(RemoteLogFailure(RemoteStorageError.store(error)))
            case .success(let inventory):
                // The bucket may contain segments that a former leader has not finished uploading. A leader adds each
                // segment to the remote log metadata before the upload begins. Read that metadata to its end now, so
                // that these uploads are not mistaken for unknown segments.
                service.metadata.catchUp(name.key, in: context) { [self] failure in
                    guard failure == nil else { return finish(failure) }
                    indexUnknownSegments(of: inventory)
                }
            }
        }
        let prefix = keys.partitionPrefix(
            topic: name.topic.text, topicID: name.key.topicID.uuid, partition: name.key.partition)
        service.storage.store.listAll(prefix: prefix, countLimit: Self.objectsMax) { result in
            resume(result.map { BucketInventory($0, keys: keys) })
        }
    }

    private func indexUnknownSegments(of inventory: BucketInventory) {
        // Check first which cluster owns the bucket, because an unknown segment may belong to another cluster.
        service.ownership.confirm(mayClaim: false, in: context) { [self] failure in
            // Stop if the ownership check has failed because the object store is unavailable or is throttling requests.
            // Continue after any other failure, for example if another cluster owns the bucket. `addCandidate` ensures
            // that another cluster's segments never replace local records.
            guard failure?.cause != .store(.unavailable), failure?.cause != .store(.tooManyRequests)
            else { return finish(failure) }
            let list = list
            let known = Set(list?.segments.map(\.id) ?? [])
            let unknown = inventory.segments.filter {
                $0.hasManifest && !known.contains($0.name.segmentID)
                    && list?.condition(of: $0.name.segmentID) != .foreign
            }
            index(unknown[...])
        }
    }

    /// Adds the segments to the remote log metadata in ascending offset order.
    ///
    /// This order makes an interruption detectable. After an interruption, the bucket still has higher offsets than the
    /// metadata. The next `SegmentDiscovery` detects these higher offsets, and adds the remaining segments.
    private func index(_ segments: ArraySlice<ListedSegment>) {
        typealias Outcome = Result<DescribedSegment, RemoteStorageError>
        let batch = Array(segments.prefix(Self.batchSize))
        guard !batch.isEmpty else { return finish(nil) }
        var outcomes: [Int: Outcome] = [:]
        for (number, segment) in batch.enumerated() {
            let resume = context.callback { [self] (outcome: Outcome) in
                outcomes[number] = outcome
                guard outcomes.count == batch.count else { return }
                for (number, outcome) in outcomes.sorted(by: { $0.key < $1.key }) {
                    do throws(RemoteLogFailure) {
                        try addCandidate(batch[number], outcome)
                    } catch {
                        return finish(error)
                    }
                }
                indexCandidates(before: segments.dropFirst(batch.count))
            }
            service.storage.describe(segment, completion: resume)
        }
    }

    /// Checks that the segments in `candidates` belong to this cluster, and adds them to the remote log metadata. Then
    /// continues with the segments in `remaining`.
    ///
    /// Overlapping segments must be checked together, because their records may conflict. If the first segment in
    /// `remaining` overlaps a candidate, this method postpones the check, and first collects more candidates from
    /// `remaining`.
    private func indexCandidates(before remaining: ArraySlice<ListedSegment>) {
        if let next = remaining.first,
            candidates.contains(where: { $0.metadata.endOffset >= next.name.startOffset })
        {
            return index(remaining)
        }
        let screened = candidates
        candidates = []
        let deleted = Set(screened.filter(\.isDeleted).map(\.metadata.id))
        screening.screen(screened.map(\.metadata), deleted: deleted) { [self] failure in
            guard failure == nil else { return finish(failure) }
            append(screened.filter { screening.admits($0.metadata) }[...], before: remaining)
        }
    }

    private func append(
        _ admitted: ArraySlice<Candidate>, before remaining: ArraySlice<ListedSegment>
    ) {
        guard !admitted.isEmpty else { return index(remaining) }
        var changes: [RemoteLogEvent.Change] = []
        do throws(RemoteLogFailure) {
            for candidate in admitted.prefix(Self.batchSize) {
                changes += try self.changes(indexing: candidate)
            }
        } catch {
            return finish(error)
        }
        service.metadata.append(changes, of: name, in: context) { [self] failure in
            guard failure == nil else { return finish(failure) }
            append(admitted.dropFirst(Self.batchSize), before: remaining)
        }
    }

    private func addCandidate(
        _ listed: ListedSegment, _ outcome: Result<DescribedSegment, RemoteStorageError>
    ) throws(RemoteLogFailure) {
        let segment: RemoteSegmentMetadata
        switch outcome {
        case .failure(let error):
            guard error.isDamage else { throw RemoteLogFailure(error) }
            context.node.log.write(
                .error, "remoteSegmentNotIndexed", peer: "partition", ["cause": error])
            return
        case .success(let described):
            segment = described.metadata
            if let damage = described.damage {
                context.node.log.write(
                    .error, "remoteSegmentDamaged", peer: "partition", ["cause": damage])
            }
        }
        // If the bucket belongs to another cluster, accept only segments that end before the first local record. The
        // other cluster's records must never replace local records, even if their leader epochs match.
        let reachesLocalRecords = localRecordsStart.map { segment.endOffset >= $0 } == true
        guard !isExcluded(segment), !(isBucketOfOtherCluster && reachesLocalRecords) else { return }
        candidates.append((segment, listed.isDeleted && !isNeeded(segment)))
    }

    private func changes(indexing candidate: Candidate) throws(RemoteLogFailure) -> [RemoteLogEvent
        .Change]
    {
        let segment = candidate.metadata
        guard segment.lastEpoch > leaderEpoch else {
            return RemoteLogEvent.Change.indexing(segment, isDeleted: candidate.isDeleted)
        }
        // The segment's last leader epoch is higher than the partition's current epoch in this cluster. That is
        // expected if the bucket belongs to another cluster, which has its own epochs. Skip the segment in that case.
        if isBucketOfOtherCluster || service.ownership.denial?.reason == .otherAddresses {
            return []
        }
        throw RemoteLogFailure(
            .metadata,
            "The bucket has records of leader epoch \(segment.lastEpoch.rawValue), but the cluster metadata has "
                + "epoch \(leaderEpoch.rawValue), so that metadata is outdated. Remedy: "
                + Remedy.raiseLeaderEpochs.description)
    }
}
