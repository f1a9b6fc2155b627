internal import Configuration
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import RemoteStorage
internal import Replicas
internal import ServerCore

/// The verification of remote segments, whose findings are recorded in the remote log metadata (decision 0464).
extension TieredPartition {
    /// The number of task intervals after which a replica verifies its suspect segments again.
    private static let suspectIntervals = 10

    /// Downloads and verifies `segment`, and records a change of its condition.
    ///
    /// - Parameter completion: Receives true if the segment is intact. It receives false without a failure if the
    ///   replica's role or leader epoch has ended.
    func verify(
        _ segment: RemoteSegmentMetadata,
        completion: @escaping (_ isIntact: Bool, RemoteLogFailure?) -> Void
    ) {
        manager.verifications.enqueue { [self] done in
            guard isCurrent else {
                done()
                return completion(false, nil)
            }
            let recordProgress = { [self] (_: Void) in
                manager.verificationProgressTime = context.loop.now
            }
            let resume = context.callback { [self] (failure: RemoteLogFailure?) in
                done()
                // Recording the damage can take long on a full disk. Meanwhile, the store must not count as
                // unreachable, because the replica would then delete the intact local copy.
                if failure?.damage != nil, confirming.isRunning {
                    confirming.failure = failure
                    confirming.failure?.time = context.loop.wallTime
                }
                record(failure == nil ? .intact : failure?.damage, of: segment) {
                    completion(failure == nil, failure ?? $0)
                }
            }
            recordProgress(())
            let progressed = context.callback(recordProgress)
            service.storage.verify(
                segment, at: name.objects(of: segment), progressed: { progressed(()) },
                completion: { result in
                    guard case .failure(let error) = result else { return resume(nil) }
                    resume(RemoteLogFailure(error))
                })
        }
    }

    /// Records the condition of a segment, unless the condition is unknown or already recorded.
    private func record(
        _ condition: SegmentCondition?, of segment: RemoteSegmentMetadata,
        then: @escaping (RemoteLogFailure?) -> Void
    ) {
        let list = remoteLog().list
        if condition == .intact, unreadableSegment?.id == segment.id {
            unreadableSegment = nil
            // Clear the read failure only if damage was recorded. Any other read failure can have a cause that the
            // verification does not check.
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
        // A follower whose settings name a wrong bucket would report every segment as missing, so a follower first
        // confirms that its cluster owns the bucket.
        service.ownership.confirm(mayClaim: false, in: context, append)
    }

    /// Verifies the segment on which a read has failed, so that its damage is recorded. The leader also verifies the
    /// damaged segments again, because an operator may have restored their objects.
    func verifySuspectSegments() {
        let remote = remoteLog()
        if let segment = unreadableSegment, !remote.isReachable(segment) {
            (readFailure, unreadableSegment) = (nil, nil)
        }
        guard isLoaded, verifyingSuspects.mayStart(at: context.loop.now) else { return }
        var suspects = role == .leader ? remote.damagedSegments() : []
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
        verify(segment) { [self] _, failure in
            if let failure { _ = report(failure, "verify") }
            verify(suspects: suspects.dropFirst())
        }
    }

    /// Returns the failure that reports the recorded damage of records that exist only in the bucket, or nil.
    func recordedDamage(in remote: RemoteLog) -> RemoteLogFailure? {
        let damaged = remote.damagedSegments()
        guard let segment = damaged.first else { return nil }
        let isMissing = remote.list.condition(of: segment.id) == .missingObject
        var failure = RemoteLogFailure(
            isMissing ? .store(.noSuchKey) : .corrupt,
            "The remote segment \(service.storage.keys.key(.log, of: name.name(of: segment))) with the offsets "
                + "\(segment.startOffset.rawValue) to \(segment.endOffset.rawValue) has a "
                + "\(isMissing ? "missing" : "corrupt") object."
                + (damaged.count > 1 ? " In total, \(damaged.count) segments are damaged." : ""))
        failure.time = context.loop.wallTime
        return failure
    }
}

extension RemoteLog {
    /// Returns true if a reader can still reach `segment`, because the segment has neither expired nor been replaced.
    fileprivate func isReachable(_ segment: RemoteSegmentMetadata) -> Bool {
        [max(segment.startOffset, startOffset), segment.endOffset].contains {
            $0 >= startOffset && part(at: $0)?.segment.id == segment.id
        }
    }
}

extension RemoteLogFailure {
    /// The condition of the segment that has caused this failure, or nil if the failure does not show any damage.
    var damage: SegmentCondition? {
        cause == .corrupt ? .corruptObject : cause == .store(.noSuchKey) ? .missingObject : nil
    }
}
