internal import Bytes
internal import ObjectAccess
internal import Ports
internal import RemoteLogMetadata
internal import RemoteStorage
internal import Replicas

/// The check that the object store belongs to this cluster. The first cluster that uploads a segment writes its cluster
/// ID to the *owner object*.
///
/// Two clusters that share a store never overwrite each other's segments, but each cluster would mistake the other
/// cluster's objects for orphaned objects. The broker reads the owner object before every upload and deletion, because
/// an empty store may have replaced the real store, for example after a file system was unmounted.
final class BucketOwnership: Sendable {
    typealias Completion = @Sendable (RemoteLogFailure?) -> Void

    private static let objectBytesMax: Int64 = 256
    /// The maximum number of uploaded segments whose existence the broker checks if the store has no owner object.
    private static let probesMax = 8

    private let storage: RemoteStorageManager
    private let metadata: RemoteMetadataStore
    private let store: any ObjectStorage
    private let key: String
    private let clusterID: String

    init(of storage: RemoteStorageManager, metadata: RemoteMetadataStore, clusterID: String) {
        (self.storage, self.metadata, self.clusterID) = (storage, metadata, clusterID)
        store = storage.store
        key = storage.keys.ownerKey
    }

    /// Checks the owner object. `completion` runs on any thread, and receives nil if this cluster owns the store.
    ///
    /// - Parameter mayClaim: Whether to create a missing owner object. The owner object is not created if the store
    ///   lacks the segments that this cluster has uploaded.
    func confirm(mayClaim: Bool = true, _ completion: @escaping Completion) {
        store.read(key, range: 0..<Self.objectBytesMax) { [self] result in
            switch result {
            case .success(let bytes):
                compare(String((bytes.utf8 ?? "").filter { !$0.isWhitespace }), completion)
            // S3 reports a missing object as forbidden if the credentials may not list the bucket.
            case .failure(let error)
            where mayClaim && (error.kind == .noSuchKey || error.kind == .accessDenied):
                let segments = uploadedSegments()
                if segments.isEmpty { claim(completion) } else { probe(segments[...], completion) }
            case .failure(let error): completion(RemoteLogFailure(RemoteStorageError.store(error)))
            }
        }
    }

    /// Returns the newest finished segment of each of up to `probesMax` partitions.
    private func uploadedSegments() -> [RemoteSegment] {
        var found: [RemoteSegment] = []
        for key in metadata.partitions where found.count < Self.probesMax {
            guard let list = metadata[key],
                let segment = list.segments.last(where: { $0.state == .copyFinished })
            else { continue }
            found.append(RemotePartitionName(topic: list.topic, key: key).objects(of: segment))
        }
        return found
    }

    /// Creates the owner object if the store contains any of `segments`. This case occurs after a migration, because
    /// Apache Kafka uploads segments but writes no owner object.
    private func probe(_ segments: ArraySlice<RemoteSegment>, _ completion: @escaping Completion) {
        guard let segment = segments.first else {
            let message =
                "\(store.url) has neither the object \(key) nor the segments that this cluster has "
                + "uploaded, so nothing is uploaded there. Check the URL and the mount. To use this "
                + "store anyway, create that object with the contents \(clusterID)."
            return completion(RemoteLogFailure(.store(.noSuchBucket), message))
        }
        storage.readManifest(of: segment) { [self] result in
            switch result {
            case .success: claim(completion)
            case .failure(.store(let error)) where error.kind == .noSuchKey:
                probe(segments.dropFirst(), completion)
            case .failure(let error): completion(RemoteLogFailure(error))
            }
        }
    }

    private func claim(_ completion: @escaping Completion) {
        store.write(key, bytes: SharedBytes(utf8: clusterID), mode: .createOnly) { [self] result in
            switch result {
            case .success: completion(nil)
            case .failure(let error) where error.kind == .alreadyExists:
                confirm(mayClaim: false, completion)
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
        completion(nil)
    }
}
