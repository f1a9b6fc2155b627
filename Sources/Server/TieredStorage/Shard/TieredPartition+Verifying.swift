internal import Configuration
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import RemoteStorage
internal import Replicas
internal import ServerCore

/// Verifies remote segments, and records the results in the remote log metadata (docs/design/tiered-storage.md).
extension TieredPartition {
    /// The interval, as a multiple of `remote.log.manager.task.interval.ms`, at which a replica verifies its damaged or
    /// unreadable remote segments again.
    private static let suspectIntervals = 10

    /// Downloads and verifies a remote segment. If the segment's condition (such as intact, missing or corrupt) has
    /// changed, writes the new condition to the remote log metadata.
    ///
    /// - Parameters:
    ///   - offsets: The offsets at which the segment must have the same records as the local log.
    ///   - completion: Receives whether the segment is intact, and any failure. If the replica's role or leader epoch
    ///     changes before the verification starts, the verification is skipped, and `completion` receives `(false,
    ///     nil)`.
    func verify(
        _ segment: RemoteSegmentMetadata, comparing offsets: Range<Offset>,
        completion: @escaping (_ isIntact: Bool, RemoteLogFailure?) -> Void
    ) {
        manager.verifications.enqueue { [self] done in
            guard isCurrent else {
                done()
                return completion(false, nil)
            }
            let localCopy: LocalCopy
            do throws(LogError) {
                localCopy = try partition.log.localCopy(of: offsets)
            } catch {
                done()
                return completion(false, RemoteLogFailure(.localLog, "\(error)"))
            }
            let resume = context.callback { [self] (result: Result<Offset?, RemoteStorageError>) in
                done()
                let (condition, failure) = assess(result, of: segment)
                record(condition, of: segment) { completion(failure == nil, failure ?? $0) }
            }
            service.storage.verify(
                segment, at: name.objects(of: segment), against: localCopy, completion: resume)
        }
    }

    /// Converts the result of a verification into the remote segment's condition and a failure to report. The condition
    /// is nil if the result is inconclusive, and the failure is nil if the segment is intact.
    private func assess(
        _ result: Result<Offset?, RemoteStorageError>, of segment: RemoteSegmentMetadata
    ) -> (SegmentCondition?, RemoteLogFailure?) {
        switch result {
        case .success(nil): return (.intact, nil)
        case .success(let offset?):
            let message =
                "The object \(service.storage.keys.key(.log, of: name.name(of: segment))) has other records than "
                + "the local log at offset \(offset.rawValue), so the replica keeps its local copy."
            // Only the leader records the mismatch in the remote log metadata, because only the leader's log defines
            // the partition's records.
            return (
                role == .leader ? .otherRecords : nil, RemoteLogFailure(.foreignBucket, message)
            )
        case .failure(let error):
            let failure = RemoteLogFailure(error)
            return (failure.damage, failure)
        }
    }

    /// Writes a remote segment's condition (such as intact, missing or corrupt) to the remote log metadata, unless
    /// `condition` is nil or is already recorded.
    private func record(
        _ condition: SegmentCondition?, of segment: RemoteSegmentMetadata,
        then: @escaping (RemoteLogFailure?) -> Void
    ) {
        let list = remoteLog().list
        if condition == .intact, unreadableSegment?.id == segment.id {
            unreadableSegment = nil
            // An earlier read of this segment failed, but the segment is now intact. If the segment was marked as
            // damaged, the damage explains the failure and has been repaired, so clear `readFailure`. Otherwise keep
            // `readFailure`, because its cause is unknown and may still exist.
            if list.isDamaged(segment) { readFailure = nil }
        }
        // Retention may have deleted the segment during the verification.
        guard let condition, isCurrent, list.state(of: segment.id) == .copyFinished,
            list.condition(of: segment.id) != condition
        else { return then(nil) }
        let append = { [self] (failure: RemoteLogFailure?) in
            guard failure == nil else { return then(failure) }
            service.metadata.append(
                [condition.change(of: segment.id)], of: name, in: context, then: then)
        }
        guard role != .leader else { return append(nil) }
        // A follower first confirms that its cluster owns the bucket. Otherwise, a follower that is configured with the
        // wrong bucket would report every segment as missing.
        service.ownership.confirm(mayClaim: false, in: context, append)
    }

    /// Verifies the remote segment on which a read has failed, so that any damage is recorded in the remote log
    /// metadata. The leader also verifies the segments that are already recorded as damaged, because an operator may
    /// have restored their objects.
    func verifySuspectSegments() {
        let remote = remoteLog()
        if let segment = unreadableSegment, !remote.isReachable(segment) {
            (readFailure, unreadableSegment) = (nil, nil)
        }
        guard isLoaded, verifyingSuspects.mayStart(at: context.loop.now) else { return }
        var suspects = role == .leader ? remote.damagedSegments() : []
        suspects.removeAll(where: remote.list.hasOtherRecords)
        if let segment = unreadableSegment, !remote.list.isDamaged(segment) {
            suspects.insert(segment, at: 0)
        }
        guard !suspects.isEmpty else { return }
        verifyingSuspects.isRunning = true
        verify(suspects: suspects[...])
    }

    private func verify(suspects: ArraySlice<RemoteSegmentMetadata>) {
        guard let segment = suspects.first, isCurrent else {
            let interval = context.brokerSettings.duration("remote.log.manager.task.interval.ms")
            let delay = min(interval, .minutes(1)) * Self.suspectIntervals
            verifyingSuspects = Activity(retryTime: context.loop.now + delay)
            return
        }
        let offsets = segment.offsets.clamped(to: remoteLog().localOffsets)
        verify(segment, comparing: offsets) { [self] _, failure in
            if let failure { _ = report(failure, "verify") }
            verify(suspects: suspects.dropFirst())
        }
    }

    /// Returns a failure if the remote log metadata marks a segment as damaged and its records exist only in the
    /// bucket. Returns nil otherwise.
    func recordedDamage(in remote: RemoteLog) -> RemoteLogFailure? {
        let damaged = remote.damagedSegments()
        guard let segment = damaged.first else { return nil }
        let (cause, problem): (RemoteLogFailure.Cause, String) =
            switch remote.list.condition(of: segment.id) {
            case .missingObject: (.store(.noSuchKey), "a missing object")
            case .otherRecords, .foreign: (.corrupt, "other records than the log of a leader")
            case .corruptObject, .intact: (.corrupt, "a corrupt object")
            }
        var failure = RemoteLogFailure(
            cause,
            "The remote segment \(service.storage.keys.key(.log, of: name.name(of: segment))) with the offsets "
                + "\(segment.startOffset.rawValue) to \(segment.endOffset.rawValue) has \(problem)."
                + (damaged.count > 1 ? " In total, \(damaged.count) segments are damaged." : ""))
        failure.time = context.loop.wallTime
        return failure
    }
}

extension RemoteLog {
    /// Returns true if reads can still use `segment`. Returns false if the segment is below the log start offset, or if
    /// other remote segments now serve its offsets.
    fileprivate func isReachable(_ segment: RemoteSegmentMetadata) -> Bool {
        [max(segment.startOffset, startOffset), segment.endOffset].contains {
            $0 >= startOffset && part(at: $0)?.segment.id == segment.id
        }
    }
}

extension RemoteLogFailure {
    /// The segment damage that this failure indicates: either a corrupt object or a missing object. Nil if the failure
    /// has any other cause.
    var damage: SegmentCondition? {
        cause == .corrupt ? .corruptObject : cause == .store(.noSuchKey) ? .missingObject : nil
    }
}
