internal import Model
internal import RemoteLogMetadata
internal import RemoteStorage
internal import Replicas
internal import ServerCore

/// The deletion of some remote segments of one partition. It records the start of the deletion, deletes the objects,
/// and records the end. Any broker can repeat a deletion whose start is recorded.
struct SegmentDeletion {
    /// The number of segments that share one append to the metadata topic.
    private static let segmentsMax = 32

    let segments: [RemoteSegmentMetadata]
    private let name: RemotePartitionName
    private let service: RemoteLogService
    private let context: ShardContext

    /// Creates a deletion of the first `segmentsMax` segments of `due`.
    init(
        _ due: some Sequence<RemoteSegmentMetadata>, of name: RemotePartitionName,
        service: RemoteLogService, context: ShardContext
    ) {
        segments = Array(due.prefix(Self.segmentsMax))
        (self.name, self.service, self.context) = (name, service, context)
    }

    /// Performs the deletion. The caller must have confirmed that this cluster owns the bucket.
    ///
    /// - Parameter logStart: The log start offset to record with the start of the deletion.
    func run(logStart: RecordedLogStart? = nil, then: @escaping (RemoteLogFailure?) -> Void) {
        let unstarted = segments.filter { $0.state != .deleteStarted }
        record(.deleteStarted, for: unstarted, logStart: logStart) { failure in
            if let failure { then(failure) } else { deleteObjects(from: 0, then: then) }
        }
    }

    private func deleteObjects(from index: Int, then: @escaping (RemoteLogFailure?) -> Void) {
        guard index < segments.count else {
            return record(.deleteFinished, for: segments, then: then)
        }
        let resume = context.callback { (result: Result<Void, RemoteStorageError>) in
            guard case .failure(let error) = result else {
                return deleteObjects(from: index + 1, then: then)
            }
            record(.deleteFinished, for: Array(segments[..<index])) { _ in
                then(RemoteLogFailure(error))
            }
        }
        service.storage.delete(name.objects(of: segments[index]), completion: resume)
    }

    private func record(
        _ state: RemoteSegmentState, for segments: [RemoteSegmentMetadata],
        logStart: RecordedLogStart? = nil,
        then: @escaping (RemoteLogFailure?) -> Void
    ) {
        service.metadata.append(
            segments.map { .updated(id: $0.id, state: state, customMetadata: $0.customMetadata) },
            of: name, logStart: logStart, in: context, then: then)
    }
}
