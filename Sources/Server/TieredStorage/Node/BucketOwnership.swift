internal import Bytes
internal import ObjectAccess
internal import Ports
internal import RemoteStorage
internal import Replicas
internal import Synchronization

/// The check that no other cluster writes under the same key prefix. The first cluster stores its ID in an object.
///
/// Two clusters do not overwrite each other's segments, but each cluster would take the other's objects for orphans.
final class BucketOwnership: Sendable {
    typealias Completion = @Sendable (RemoteLogFailure?) -> Void

    private static let objectBytesMax: Int64 = 256

    private let store: any ObjectStorage
    private let key: String
    private let clusterID: String
    private let isConfirmed = Atomic(false)

    init(of storage: RemoteStorageManager, clusterID: String) {
        store = storage.store
        key = storage.keys.ownerKey
        self.clusterID = clusterID
    }

    /// Claims the bucket if it has no owner. `completion` runs on any thread, and receives nil if this cluster owns the
    /// bucket. Only that result is cached.
    func confirm(_ completion: @escaping Completion) {
        guard !isConfirmed.load(ordering: .acquiring) else { return completion(nil) }
        readOwner(mayClaim: true, completion)
    }

    private func readOwner(mayClaim: Bool, _ completion: @escaping Completion) {
        store.read(key, range: 0..<Self.objectBytesMax) { [self] result in
            switch result {
            case .success(let bytes):
                compare(String((bytes.utf8 ?? "").filter { !$0.isWhitespace }), completion)
            // S3 reports a missing object as forbidden if the credentials may not list the bucket.
            case .failure(let error)
            where mayClaim && (error.kind == .noSuchKey || error.kind == .accessDenied):
                claim(completion)
            case .failure(let error): completion(RemoteLogFailure(RemoteStorageError.store(error)))
            }
        }
    }

    private func claim(_ completion: @escaping Completion) {
        store.write(key, bytes: SharedBytes(utf8: clusterID), mode: .createOnly) { [self] result in
            switch result {
            case .success: compare(clusterID, completion)
            case .failure(let error) where error.kind == .alreadyExists:
                readOwner(mayClaim: false, completion)
            case .failure(let error): completion(RemoteLogFailure(RemoteStorageError.store(error)))
            }
        }
    }

    private func compare(_ owner: String, _ completion: Completion) {
        guard owner == clusterID else {
            let message =
                "The cluster \(owner) writes to \(store.url), so this cluster neither uploads nor "
                + "deletes segments there. Give each cluster its own prefix. If that cluster no "
                + "longer exists, delete the object \(key)."
            return completion(RemoteLogFailure(.foreignBucket, message))
        }
        isConfirmed.store(true, ordering: .releasing)
        completion(nil)
    }
}
