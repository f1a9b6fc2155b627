internal import LogDirectories
internal import LogStorage
internal import Model
internal import Records
internal import RemoteLogMetadata
internal import RemoteStorage
internal import Replicas
internal import ServerCore
internal import Telemetry

/// A check that keeps another cluster's segments out of the remote log metadata (docs/design/tiered-storage.md).
/// Confined to the partition's event loop.
///
/// The check compares the records of newly discovered remote segments with the replica's own records. Comparing only
/// offsets and leader epochs would not be enough, because a clone of this cluster uses the same offsets and epochs.
final class SegmentScreening {
    typealias Completion = (RemoteLogFailure?) -> Void

    private let partition: Partition
    private let name: RemotePartitionName
    private let service: RemoteLogService
    private let remoteLog: () -> RemoteLog
    private let logEnd: Offset
    /// The IDs of the segments whose records differ from this cluster's records, in the order in which they were found.
    private var foreign: [UUID] = []
    /// The IDs of the segments that must not be added to the remote log metadata. A segment is rejected if it belongs
    /// to another cluster. If two segments conflict and it is unknown which of them belongs to this cluster, both
    /// segments are rejected.
    private var rejected: Set<UUID> = []
    /// True if `screen` has found the local log's last batch in a remote segment. This match shows that the remote
    /// segments and the local log have the same history.
    private var isLogEndConfirmed = false

    private var context: ShardContext { partition.context }

    init(
        of partition: Partition, service: RemoteLogService, remoteLog: @escaping () -> RemoteLog
    ) {
        (self.partition, self.service, self.remoteLog) = (partition, service, remoteLog)
        name = RemotePartitionName(topic: partition.name.topic, key: partition.key)
        logEnd = partition.log.logEndOffset
    }

    /// Checks whether any of the newly discovered remote `segments` were written by another cluster. Marks such
    /// segments as foreign in the remote log metadata.
    ///
    /// The method compares the segments with the local log, with the known remote segments and with each other.
    /// `segments` must be in ascending order, and overlapping segments must be passed in the same call.
    ///
    /// - Parameter deleted: The IDs of the segments that are logically deleted but still in the bucket. Consumers never
    ///   read these segments, so the method compares them only with the local log.
    func screen(
        _ segments: [RemoteSegmentMetadata], deleted: Set<UUID>, then: @escaping Completion
    ) {
        // First compare the remote segments with the local log. If a segment has different records at the same offsets,
        // another cluster has written that segment.
        //
        // A remote segment that ends before the start of the local log cannot be compared, so skip it. Skipping is
        // safe, because such a segment never causes the replica to replace or discard local records.
        let first = min(partition.log.logStartOffset, logEnd - 1)
        let reaching = segments.filter { $0.endOffset >= first && $0.startOffset < logEnd }
        compareWithLog(reaching[...]) { [self] failure in
            guard failure == nil else { return then(failure) }
            let remaining = segments.filter {
                !rejected.contains($0.id) && !deleted.contains($0.id)
            }
            compareWithOtherSegments(remaining) { [self] failure in
                guard failure == nil else { return then(failure) }
                let changes = foreign.map { SegmentCondition.foreign.change(of: $0) }
                foreign = []
                service.metadata.append(changes, of: name, in: context, then: then)
            }
        }
    }

    /// Returns true if a segment that was found in the bucket may be added to the remote log metadata. The caller must
    /// first pass the segment to `screen`. That method checks whether the segment belongs to another cluster.
    func admits(_ segment: RemoteSegmentMetadata) -> Bool {
        guard !rejected.contains(segment.id) else { return false }
        guard segment.endOffset >= logEnd, logEnd > .zero, !isLogEndConfirmed else { return true }
        // `segment` extends beyond the end of the local log, and might belong to another cluster. Finding the last
        // local batch in the bucket would have shown that the remote segments continue this log. However, that batch
        // was not found.
        //
        // The batch can be missing for a harmless reason, such as retention. Therefore, reject `segment` only if there
        // are also signs that another cluster writes to the bucket.
        let remote = remoteLog()
        let mayBeCopy = service.ownership.denial?.reason == .otherAddresses
        guard remote.list.hasForeignSegments || mayBeCopy && remote.part(at: logEnd - 1) == nil
        else { return true }
        report(
            "The object \(key(of: segment)) may belong to another cluster, because no segment in the bucket has "
                + "the last batch of this log.")
        return false
    }

    /// Checks whether the remote segments have diverged from the local log. A replica calls this method when tiered
    /// storage is ahead of its local log, before the replica discards the local log.
    ///
    /// The method compares the last local batch with the remote batch at the same offset. If the two batches have the
    /// same leader epoch but different contents, the logs have diverged. In that case, the method marks the remote
    /// batch's segment and all later remote segments as damaged (`SegmentCondition.otherRecords`).
    func screenRestart(then: @escaping Completion) {
        let (log, offset) = (partition.log, logEnd - 1)
        let later = remoteLog().list.segments(reaching: offset).filter {
            $0.state == .copyFinished && $0.endOffset >= offset
        }
        guard offset >= log.logStartOffset, let epoch = log.epoch(at: offset),
            let segment = later.first(where: {
                $0.epoch(at: offset) == epoch && !remoteLog().list.isDamaged($0)
            })
        else { return then(nil) }
        compareWithLog(segment, at: offset, orFail: then) { [self] isSame in
            guard isSame == false else { return then(nil) }
            // The records in `segment` differ from the local log. In the remote log metadata, mark `segment` and all
            // later segments as damaged (`otherRecords`).
            //
            // Mark `segment` last. If the metadata write is interrupted, `segment` is then still unmarked, so the next
            // attempt finds the difference again and marks all of the segments.
            let changes =
                (later.filter { $0.endOffset > offset && $0.id != segment.id } + [segment]).map {
                    SegmentCondition.otherRecords.change(of: $0.id)
                }
            service.metadata.append(changes, of: name, in: context, then: then)
        }
    }

    private func compareWithLog(
        _ segments: ArraySlice<RemoteSegmentMetadata>, then: @escaping Completion
    ) {
        guard let segment = segments.first else { return then(nil) }
        let offset = min(segment.endOffset, logEnd - 1)
        compareWithLog(segment, at: offset, orFail: then) { [self] isSame in
            if isSame == true, offset == logEnd - 1 { isLogEndConfirmed = true }
            if isSame == false {
                foreign.append(segment.id)
                rejected.insert(segment.id)
            }
            compareWithLog(segments.dropFirst(), then: then)
        }
    }

    /// Checks that the remote segment `segment` has the same batch at `offset` as this partition's log. Logs an error
    /// if the two batches differ. `then` receives whether the batches are equal, or nil if they cannot be compared.
    private func compareWithLog(
        _ segment: RemoteSegmentMetadata, at offset: Offset, orFail fail: @escaping Completion,
        then: @escaping (_ isSame: Bool?) -> Void
    ) {
        let resume = context.callback { [self] (result: Result<Bool?, RemoteStorageError>) in
            switch result {
            case .failure(let error): fail(RemoteLogFailure(error))
            case .success(let isSame):
                if isSame == false {
                    report(
                        "The object \(key(of: segment)) has other records than this log at offset \(offset.rawValue)."
                    )
                }
                then(isSame)
            }
        }
        let (log, objects) = (partition.log, name.objects(of: segment))
        do throws(LogError) {
            if offset >= log.logStartOffset, let local = try log.intactHeader(at: offset) {
                service.storage.compare(objects, with: local, at: offset, completion: resume)
            } else if let own = remoteLog().part(at: offset)?.segment {
                service.storage.compare(
                    objects, with: name.objects(of: own), at: offset, completion: resume)
            } else {
                resume(.success(nil))
            }
        } catch {
            fail(RemoteLogFailure(.localLog, "\(error)"))
        }
    }

    private func compareWithOtherSegments(
        _ segments: [RemoteSegmentMetadata], then: @escaping Completion
    ) {
        guard let start = segments.first?.startOffset, let end = segments.map(\.endOffset).max()
        else { return then(nil) }
        let list = remoteLog().list
        let indexed = list.segments(reaching: start).prefix { $0.startOffset <= end }
            .filter { $0.state == .copyFinished && !list.isDamaged($0) }
        let resume = context.callback {
            [self] (result: Result<[SegmentConflict], RemoteStorageError>) in
            switch result {
            case .failure(let error): then(RemoteLogFailure(error))
            case .success(let conflicts): then(reject(conflicts))
            }
        }
        let locate = { [name] in LocatedSegment($0, at: name.objects(of: $0)) }
        service.storage.findConflicts(
            of: segments.map(locate), with: indexed.map(locate), completion: resume)
    }

    /// Handles conflicts between remote segments, by adding the segments that must stay out of the remote log metadata
    /// to `rejected`. A conflict arises when two clusters have written to the same bucket, and two remote segments have
    /// different records at the same offset and leader epoch.
    ///
    /// - Returns: Nil on success. The method fails on a conflict that meets both of these conditions:
    ///   - The broker cannot determine which of the two segments its own cluster wrote.
    ///   - The conflicting offset is at or beyond the end of the local log.
    private func reject(_ conflicts: [SegmentConflict]) -> RemoteLogFailure? {
        for conflict in conflicts {
            let isAmbiguous = conflict.rejected.count > 1
            if isAmbiguous, conflict.offset >= logEnd {
                return RemoteLogFailure(
                    .foreignBucket,
                    "\(conflict) Move the other cluster's objects out of the bucket.")
            }
            rejected.formUnion(conflict.rejected)
            if !isAmbiguous { foreign += conflict.rejected }
            report(conflict.description)
        }
        return nil
    }

    private func key(of segment: RemoteSegmentMetadata) -> String {
        service.storage.keys.key(.log, of: name.name(of: segment))
    }

    private func report(_ finding: String) {
        context.node.log.write(
            .error, "foreignRemoteSegment", peer: partition.name.description,
            [
                "partition": partition.name,
                "cause":
                    "\(finding) The replica keeps its own records, and the objects stay in the bucket.",
            ])
    }
}
