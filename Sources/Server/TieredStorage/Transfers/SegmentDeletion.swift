internal import Configuration
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import RemoteStorage
internal import Replicas
internal import ServerCore

/// One step in the deletion of a partition's remote segments (docs/design/tiered-storage.md). A deletion has two steps,
/// and any broker can repeat either step.
///
/// The first step records in the remote log metadata that the deletion has started. It then stores an empty marker
/// object beside each segment in the bucket, and records in the metadata that a grace period has begun.
///
/// The second step runs after the grace period. It removes the segments' objects from the bucket, and records in the
/// metadata that the deletion has finished.
struct SegmentDeletion {
    /// The number of segments that share one append to the metadata topic.
    private static let segmentsMax = 32

    let segments: [RemoteSegmentMetadata]
    /// Selects one of the two steps of a deletion. False selects the first step, which only marks the segments as
    /// deleted in the bucket. True selects the second step, which removes the segments' objects after a grace period.
    let removesObjects: Bool
    private let name: RemotePartitionName
    private let service: RemoteLogService
    private let context: ShardContext

    /// Returns the remote segments in `due` that are ready for the next step of their deletion. Returns no segments if
    /// this broker is not allowed to delete from the bucket.
    ///
    /// A deletion has two steps: marking the segment as deleted, and removing it from the bucket after a grace period.
    /// A segment is ready unless it is waiting for that grace period to end.
    static func readySegments(
        among due: [RemoteSegmentMetadata], in list: RemoteSegmentList, service: RemoteLogService,
        context: ShardContext
    ) -> [RemoteSegmentMetadata] {
        guard !due.isEmpty, !context.isDeletionHeld, !context.isBucketReadOnly,
            service.ownership.isConfirmed
        else { return [] }
        let (delay, now) = (context.brokerSettings.remoteDeleteDelay, context.loop.wallTime)
        return due.filter { !list.isInGracePeriod($0, of: delay, at: now) }
    }

    /// Selects up to `segmentsMax` segments from `due`, and prepares the next step of their deletion.
    ///
    /// A deletion has two steps. The first step marks the segments as deleted. The second step runs after a grace
    /// period, and removes the segments' objects from the bucket. `due` must not contain a segment that is still in its
    /// grace period.
    init(
        _ due: [RemoteSegmentMetadata], of name: RemotePartitionName, service: RemoteLogService,
        context: ShardContext
    ) {
        let list = service.metadata[name.key]
        let unmarked = due.filter { list?.isMarked($0) != true }
        // A remote segment is first marked as deleted, and its objects are removed from the bucket later. Run only one
        // of these two steps now. If the oldest segment in `due` is already marked, remove the objects of the marked
        // segments. Otherwise, mark the unmarked segments.
        removesObjects = due.first?.id != unmarked.first?.id
        let selected = removesObjects ? due.filter { list?.isMarked($0) == true } : unmarked
        segments = Array(selected.prefix(Self.segmentsMax))
        (self.name, self.service, self.context) = (name, service, context)
    }

    /// Runs one step of the two-step deletion of remote segments. If `removesObjects` is false, this method only marks
    /// the segments as deleted in the bucket. If `removesObjects` is true, it removes the segments' objects from the
    /// bucket. The caller must have confirmed that this cluster owns the bucket.
    ///
    /// - Parameter logStart: The log start offset to write to the remote log metadata before the bucket is changed.
    func run(logStart: RecordedLogStart? = nil, then: @escaping (RemoteLogFailure?) -> Void) {
        let starts = segments.filter { $0.state != .deleteStarted }.map {
            RemoteLogEvent.Change.updated(
                id: $0.id, state: .deleteStarted, customMetadata: $0.customMetadata)
        }
        service.metadata.append(starts, of: name, logStart: logStart, in: context) { failure in
            if let failure { then(failure) } else { changeObjects(from: 0, then: then) }
        }
    }

    private func changeObjects(from index: Int, then: @escaping (RemoteLogFailure?) -> Void) {
        guard index < segments.count else { return recordStep(of: segments[...], then: then) }
        let resume = context.callback { (result: Result<Void, RemoteStorageError>) in
            guard case .failure(let error) = result else {
                return changeObjects(from: index + 1, then: then)
            }
            recordStep(of: segments[..<index]) { _ in then(RemoteLogFailure(error)) }
        }
        if removesObjects {
            service.storage.delete(name.objects(of: segments[index]), completion: resume)
        } else {
            service.storage.markAsDeleted(name.objects(of: segments[index]), completion: resume)
        }
    }

    private func recordStep(
        of segments: ArraySlice<RemoteSegmentMetadata>, then: @escaping (RemoteLogFailure?) -> Void
    ) {
        let changes = segments.map { segment -> RemoteLogEvent.Change in
            removesObjects
                ? .updated(
                    id: segment.id, state: .deleteFinished, customMetadata: segment.customMetadata)
                : .marked(
                    id: segment.id, time: context.loop.wallTime,
                    customMetadata: segment.customMetadata)
        }
        service.metadata.append(changes, of: name, in: context, then: then)
    }
}
