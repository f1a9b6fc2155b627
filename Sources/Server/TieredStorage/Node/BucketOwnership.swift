internal import Bytes
internal import Configuration
internal import Health
internal import Metadata
internal import Model
internal import ObjectAccess
internal import Ports
internal import RemoteLogMetadata
internal import RemoteStorage
internal import Replicas
internal import ServerCore
internal import Synchronization
internal import Telemetry

/// Checks that this broker's cluster owns the key prefix in the tiered storage bucket (docs/design/tiered-storage.md).
/// The first cluster that uploads a segment creates an *owner object* in the bucket, which names that cluster as the
/// owner.
///
/// The broker reads the owner object before it uploads or deletes a segment. This detects two problems:
///
/// - Another cluster has taken over the prefix.
/// - The file system that holds the bucket was unmounted, so the broker sees an empty directory instead of the bucket.
final class BucketOwnership: Sendable {
    typealias Completion = (RemoteLogFailure?) -> Void

    /// The result of the latest read of the bucket's owner object, which names the cluster that owns the key prefix.
    private enum State {
        case unknown
        case owned(BucketOwner, isConfirmed: Bool)
        case denied(BucketOwner, BucketOwner.Denial, RemoteLogFailure)
    }

    /// The maximum number of uploaded segments whose existence the broker checks if the store has no owner object.
    private static let probesMax = 8

    private let storage: RemoteStorageManager
    private let metadata: RemoteMetadataStore
    private let store: any ObjectStorage
    private let key: String
    private let location: String
    private let state = Mutex(State.unknown)

    init(of storage: RemoteStorageManager, metadata: RemoteMetadataStore, location: String) {
        (self.storage, self.metadata, self.location) = (storage, metadata, location)
        store = storage.store
        key = storage.keys.ownerKey
    }

    /// The contents of the bucket's owner object, which names the cluster that owns the key prefix. The value is nil
    /// unless the latest check has shown that this broker's cluster is the owner.
    var owner: BucketOwner? {
        state.withLock { if case .owned(let owner, _) = $0 { owner } else { nil } }
    }

    /// The reason why the latest ownership check has denied this cluster. The check determines whether the cluster owns
    /// its key prefix in the tiered storage bucket. The value is nil if this cluster is the owner, or if the owner is
    /// not known yet.
    var denial: (reason: BucketOwner.Denial, failure: RemoteLogFailure)? {
        state.withLock {
            guard case .denied(_, let reason, let failure) = $0 else { return nil }
            return (reason, failure)
        }
    }

    /// Returns the recorded owner of the bucket's key prefix, if this broker may try to take over the prefix without an
    /// operator's confirmation. Returns nil otherwise.
    ///
    /// All of these conditions must hold:
    ///
    /// - Automatic takeovers are enabled.
    /// - This broker is not yet confirmed as a member of the owning cluster.
    /// - The recorded owner has the same cluster ID as this broker.
    /// - If the bucket stores an ownership token (a random value that proves ownership), this cluster's metadata
    ///   contains the same token.
    func claimableOwner(in context: ShardContext) -> BucketOwner? {
        guard context.takesOverAutomatically else { return nil }
        let owner: BucketOwner? = state.withLock {
            switch $0 {
            case .owned(let owner, isConfirmed: false), .denied(let owner, _, _): owner
            case .unknown, .owned: nil
            }
        }
        let denial = owner?.denial(
            clusterID: context.node.clusterID, address: nil, tokens: context.ownerTokens)
        return denial == nil ? owner : nil
    }

    /// Returns an `unconfirmedOwner` failure if an operator must still confirm that this cluster owns the bucket.
    /// Returns nil otherwise.
    ///
    /// The bucket records which cluster owns it. But a clone that was started from copies of the owner's disks looks
    /// the same as the owner. An operator must therefore confirm the ownership if this cluster might be such a clone.
    func unconfirmedFailure(in context: ShardContext) -> RemoteLogFailure? {
        guard !context.takesOverAutomatically,
            state.withLock({ if case .owned(_, false) = $0 { true } else { false } })
        else { return nil }
        return RemoteLogFailure(
            .unconfirmedOwner,
            "All brokers have started on other disks or after a reboot, exactly as a copy of this cluster would. "
                + "The brokers still upload segments to \(store.url), but delete no segments there."
        )
    }

    /// True if this broker is known to belong to the cluster that owns the bucket, and not to a clone of that cluster.
    /// Only such a broker may delete remote segments (docs/design/tiered-storage.md).
    var isConfirmed: Bool {
        state.withLock { if case .owned(_, let isConfirmed) = $0 { isConfirmed } else { false } }
    }

    /// Returns a copy of `owner` with an updated list of this cluster's brokers. `owner` is the object in the bucket
    /// that records which cluster owns the bucket.
    ///
    /// The method adds this broker's location (machine and directory), and stores the incarnation IDs of all registered
    /// brokers. These values distinguish the owning cluster from a clone of it, because the brokers of a clone have
    /// different locations and incarnation IDs.
    func confirmingBrokers(in owner: BucketOwner, _ context: ShardContext) -> BucketOwner {
        var next = owner
        let registered = context.image.allBrokers.map { ($0.id, $0.incarnationID.description) }
        next.confirm(
            Dictionary(uniqueKeysWithValues: registered), by: context.nodeID, at: location)
        return next
    }

    /// Checks that this broker's cluster owns its configured key prefix in the bucket. The method reads the *owner
    /// object*, which is stored under the prefix and names the owning cluster.
    ///
    /// - Parameter mayClaim: True to create the owner object if it is missing, which makes this cluster the owner. If
    ///   this cluster has uploaded segments before, the method first checks that the prefix contains some of the
    ///   uploaded segments.
    /// - Parameter completion: Receives nil if this broker is allowed to change the bucket, and otherwise a failure. It
    ///   runs on the shard's event loop.
    func confirm(
        mayClaim: Bool = true, in context: ShardContext, _ completion: @escaping Completion
    ) {
        guard !context.isBucketReadOnly else {
            let message =
                "The cluster has \(BucketOwner.readOnlyConfigName)=true, so it neither uploads nor deletes segments "
                + "in \(store.url)."
            return completion(RemoteLogFailure(.foreignBucket, message))
        }
        let resume = context.callback { [self] (result: Result<SharedBytes, ObjectStorageError>) in
            switch result {
            case .success(let bytes):
                completion(compare(BucketOwner(parsing: bytes.utf8 ?? ""), in: context))
            // S3 reports a missing object as forbidden if the credentials may not list the bucket.
            case .failure(let error)
            where mayClaim && (error.kind == .noSuchKey || error.kind == .accessDenied):
                let segments = uploadedSegments()
                guard segments.isEmpty else { return probe(segments[...], in: context, completion) }
                claim(in: context, completion)
            case .failure(let error): completion(RemoteLogFailure(RemoteStorageError.store(error)))
            }
        }
        store.readWhole(key, sizeLimit: BucketOwner.sizeMax, completion: resume)
    }

    /// Overwrites the bucket's owner object, which names the cluster that owns the key prefix. The write is
    /// unconditional, so the caller must have read the owner object immediately before.
    func replace(
        with owner: BucketOwner, in context: ShardContext, _ completion: @escaping Completion
    ) {
        let resume = context.callback { [self] (result: Result<Void, ObjectStorageError>) in
            guard case .failure(let error) = result else {
                return confirm(mayClaim: false, in: context, completion)
            }
            completion(RemoteLogFailure(RemoteStorageError.store(error)))
        }
        store.write(key, bytes: SharedBytes(utf8: owner.text), mode: .overwrite, completion: resume)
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
    private func probe(
        _ segments: ArraySlice<RemoteSegment>, in context: ShardContext,
        _ completion: @escaping Completion
    ) {
        guard let segment = segments.first else {
            let message =
                "\(store.url) has neither the object \(key) nor the segments that this cluster has "
                + "uploaded, so nothing is uploaded there."
            return completion(RemoteLogFailure(.store(.noSuchBucket), message))
        }
        let resume = context.callback {
            [self] (result: Result<SegmentManifest, RemoteStorageError>) in
            switch result {
            case .success: claim(in: context, completion)
            case .failure(.store(let error)) where error.kind == .noSuchKey:
                probe(segments.dropFirst(), in: context, completion)
            case .failure(let error): completion(RemoteLogFailure(error))
            }
        }
        storage.readManifest(of: segment, completion: resume)
    }

    private func claim(in context: ShardContext, _ completion: @escaping Completion) {
        var owner = confirmingBrokers(in: BucketOwner(clusterID: context.node.clusterID), context)
        owner.addresses = context.brokerAddresses
        create(SharedBytes(utf8: owner.text), check: CreateOnlyCheck(), in: context, completion)
    }

    /// Creates the owner object, and repeats the write to check that the store honors create-only writes. This is the
    /// only create-only write of tiered storage, so a store that ignores the condition causes only a warning.
    private func create(
        _ content: SharedBytes, check: CreateOnlyCheck, in context: ShardContext,
        _ completion: @escaping Completion
    ) {
        let resume = context.callback { [self] (result: Result<Void, ObjectStorageError>) in
            var (check, wasAccepted) = (check, true)
            if case .failure(let error) = result {
                guard error.kind == .alreadyExists else {
                    return completion(RemoteLogFailure(RemoteStorageError.store(error)))
                }
                wasAccepted = false
            }
            guard let outcome = check.writeEnded(wasAccepted: wasAccepted) else {
                return create(content, check: check, in: context, completion)
            }
            if outcome == .ignored { warnAboutIgnoredCondition(in: context) }
            confirm(mayClaim: false, in: context, completion)
        }
        store.write(key, bytes: content, mode: .createOnly, completion: resume)
    }

    private func warnAboutIgnoredCondition(in context: ShardContext) {
        let cause =
            "\(store.url) ignores conditional writes (If-None-Match). If another cluster starts to use the same "
            + "prefix at the same time, one cluster can replace the other cluster as the owner."
        context.node.log.warn(
            "conditionalWritesIgnored",
            ["cause": cause, "remedy": Remedy.separatePrefixes.description])
    }

    private func compare(_ owner: BucketOwner, in context: ShardContext) -> RemoteLogFailure? {
        // Read this process's incarnation ID from the metadata image. This method runs only with images that already
        // contain this process's broker registration, so the ID cannot belong to an earlier process.
        let identity = BucketOwner.BrokerIdentity(
            incarnation: context.image.broker(context.nodeID)?.incarnationID.description ?? "",
            location: location)
        let address = owner.lists(identity) ? nil : context.address(of: context.nodeID)
        guard
            let denial = owner.denial(
                clusterID: context.node.clusterID, address: address, tokens: context.ownerTokens)
        else {
            state.withLock { $0 = .owned(owner, isConfirmed: owner.confirms(identity)) }
            return nil
        }
        let finding =
            switch denial {
            case .otherCluster: "The cluster \(owner.clusterID.prefix(64)) owns \(store.url)"
            case .otherAddresses:
                "The owner of \(store.url) has no broker at this broker's address. This broker is new, has "
                    + "moved or belongs to a copy of that cluster"
            case .outdatedMetadata:
                "The owner of \(store.url) has newer cluster metadata. This cluster is a copy, or has returned "
                    + "to old metadata"
            }
        let tokens = context.ownerTokens
        let isClaimable =
            context.takesOverAutomatically
            && owner.denial(clusterID: context.node.clusterID, address: nil, tokens: tokens) == nil
        let outlook =
            isClaimable
            ? " The cluster takes the prefix over by itself, unless the owner is running." : ""
        var failure = RemoteLogFailure(
            .foreignBucket,
            "\(finding), so this broker neither uploads nor deletes segments.\(outlook)")
        failure.time = context.loop.wallTime
        state.withLock { $0 = .denied(owner, denial, failure) }
        return failure
    }
}

extension ShardContext {
    var isBucketReadOnly: Bool { brokerSettings.flag(BucketOwner.readOnlyConfigName) }

    fileprivate var takesOverAutomatically: Bool {
        brokerSettings.flag(BucketOwner.automaticTakeOverConfigName)
    }

    /// The random tokens that prove that this cluster owns the bucket, oldest first. The tokens are a cluster-wide
    /// dynamic broker config. A value in `server.properties` is ignored.
    var ownerTokens: [String] {
        (image.config(BucketOwner.tokensConfigName, of: ConfigResource(.broker, "")) ?? "")
            .split(separator: ",").map(String.init)
    }

    /// The sorted inter-broker addresses of all registered brokers.
    var brokerAddresses: [String] { image.allBrokers.compactMap { address(of: $0.id) }.sorted() }

    fileprivate func address(of broker: BrokerID) -> String? {
        image.broker(broker)?.endpoint(of: node.configuration.interBrokerListener)
            .map { "\($0.host):\($0.port)" }
    }
}
