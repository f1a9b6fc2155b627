internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import Replicas
internal import ServerCore
internal import Telemetry

/// A periodic task that verifies this cluster's ownership of its key prefix in the tiered storage bucket
/// (docs/design/tiered-storage.md). Use it only on the event loop of the first shard.
///
/// The cluster proves its ownership with a random token, which this task renews in two steps. One run adds a new token
/// to the cluster metadata, so that all brokers receive it. The next run writes the token to the bucket.
///
/// Someone may start a clone of the cluster from copies of its disks. If the clone renewed the token, it would lock the
/// original cluster out of the bucket. To prevent this, the bucket lists the brokers that may renew the token. A listed
/// broker adds the other brokers of its cluster to the list.
///
/// An unlisted broker can only ask for ownership, by storing a request in the bucket. Any listed broker that is still
/// running rejects the request.
final class OwnerTokenRenewer {
    /// A new random token with which the cluster proves that it owns its key prefix in the bucket. The token has been
    /// added to the cluster metadata, but has not been written to the bucket yet.
    private struct IssuedToken {
        let token: String
        /// This broker's offset in the metadata log, read just before the broker added `token` to the cluster metadata.
        let offset: Offset
        /// A copy of the bucket's owner object, which identifies the cluster that owns the remote segments. This broker
        /// read the object before it generated `token`. The broker later compares this copy with the current object, to
        /// detect whether another broker has written its own token in the meantime.
        let owner: BucketOwner
    }

    /// The delay that keeps the brokers from all renewing the ownership token at once. The token is a random value in
    /// the bucket, and proves that this cluster owns the remote segments.
    ///
    /// The delay is counted in runs of the periodic renewal task. The active broker with the lowest ID does not wait.
    /// The second broker waits for 3 runs, the third broker for 6 runs, and so on.
    private static let runsPerRank = 3

    private let service: RemoteLogService
    private let context: ShardContext
    /// The metadata log offset at which this broker started or a topic's configs last changed, whichever is later.
    ///
    /// The cluster proves with a random token that it owns its key prefix in the bucket. If the current token was
    /// issued before this offset, the token must be renewed.
    private var changeOffset: Offset?
    /// A new ownership token that is waiting to be written to the bucket, or nil if there is no such token. An
    /// ownership token is a random value with which this cluster proves that it owns its key prefix in the bucket.
    private var renewal: IssuedToken?
    /// The number of consecutive periodic checks that found the ownership token due for renewal. The token proves that
    /// this cluster owns its key prefix in the bucket.
    private var dueCount = 0
    private var claim = OwnershipClaim()
    private var isRunning = false

    init(service: RemoteLogService, context: ShardContext) {
        (self.service, self.context) = (service, context)
    }

    func metadataChanged(_ delta: MetadataDelta) {
        if changeOffset == nil || delta.configs.elements.contains(where: { $0.kind == .topic }) {
            changeOffset = context.image.position.lastOffset
        }
        // If a broker has restarted, write its new incarnation ID to the bucket immediately.
        //
        // An object in the bucket lists the brokers of the cluster that owns the remote segments. The incarnation IDs
        // in that list distinguish the owning cluster from a clone. Without the immediate update, a rolling restart
        // onto other machines could make all listed IDs outdated. This cluster could then no longer prove that it is
        // the owner.
        let hasNewProcess = delta.brokers.elements.contains {
            delta.before.broker($0)?.incarnationID != context.image.broker($0)?.incarnationID
        }
        if hasNewProcess, service.ownership.owner != nil { run(renewsToken: false) }
    }

    func run(renewsToken: Bool = true) {
        guard !isRunning, !context.isBucketReadOnly else { return }
        isRunning = true
        let ownership = service.ownership
        // Check that this cluster owns its key prefix in the bucket. The owner is recorded in a special object, which
        // `confirm` may create if `mayClaim` is true. A cluster without remote segments does not create that object
        // until its first upload.
        ownership.confirm(mayClaim: !service.metadata.partitions.isEmpty, in: context) {
            [self] failure in
            // Taking over the bucket's key prefix requires up-to-date information about its owner. So try the takeover
            // only if `confirm` was able to read the owner from the bucket. After a successful read, `failure` is nil
            // if the owner matches this cluster, and `.foreignBucket` otherwise.
            if renewsToken, failure == nil || failure?.cause == .foreignBucket,
                let owner = ownership.claimableOwner(in: context)
            {
                return advanceClaim(to: owner)
            }
            guard failure == nil, let owner = ownership.owner else {
                return finish(failure?.cause == .store(.noSuchKey) ? nil : failure)
            }
            guard ownership.isConfirmed else {
                return finish(ownership.unconfirmedFailure(in: context))
            }
            let next = ownership.confirmingBrokers(in: owner, context)
            // The bucket stores a list of the brokers of the cluster that owns it. Update that list only while this
            // broker is in contact with the controller. Without that contact, this broker might write an outdated list.
            if next != owner, context.node.lease.isRenewing(at: context.loop.clock) {
                let continues = renewsToken && owner.claim != nil
                ownership.replace(
                    with: next, in: context, continues ? renewTokenAfterRejection : finish)
            } else if renewsToken {
                renewToken(of: owner)
            } else {
                finish(nil)
            }
        }
    }

    /// Renews the token that proves this cluster's ownership of the bucket, right after this broker has rejected a
    /// takeover request. Such a request comes from a clone, which is a cluster started from copies of this cluster's
    /// disks.
    ///
    /// The renewal cannot wait until no request is pending, because the clone keeps repeating its request until a new
    /// token fences the clone.
    private func renewTokenAfterRejection(_ failure: RemoteLogFailure?) {
        let ownership = service.ownership
        guard failure == nil, ownership.isConfirmed, let owner = ownership.owner else {
            return finish(failure)
        }
        renewToken(of: owner)
    }

    private func advanceClaim(to owner: BucketOwner) {
        // This broker is trying to make its cluster the owner of the bucket's key prefix. If it succeeds, it writes the
        // list of the cluster's brokers to the bucket. That list must be current, so continue only while this broker is
        // in contact with the controller.
        guard context.node.lease.isRenewing(at: context.loop.clock) else { return finish(nil) }
        let ownership = service.ownership
        var next = owner
        switch claim.ownerObjectRead(claim: owner.claim, at: context.loop.now) {
        case .wait: return finish(nil)
        case .write:
            next.claim = UUID.random { context.node.world.entropy.next() }.description
        case .takeOver:
            next = ownership.confirmingBrokers(
                in: owner.takenOver(byBrokersAt: context.brokerAddresses), context)
            context.node.log.info(
                "remotePrefixTakenOver", ["cause": "no running cluster has rejected the claim"])
        }
        ownership.replace(with: next, in: context, finish)
    }

    private func renewToken(of owner: BucketOwner) {
        guard let issued = renewal.take() else { return startRenewal(of: owner) }
        // The bucket holds a random token, which proves that this cluster owns the remote segments. If another broker
        // has replaced the token since this renewal began, abandon the renewal.
        guard owner.token == issued.owner.token, context.ownerTokens.contains(issued.token) else {
            return finish(nil)
        }
        var next = owner
        (next.token, next.metadataOffset) = (issued.token, issued.offset)
        next.renewalTime = context.loop.wallTime
        service.ownership.replace(with: next, in: context, finish)
    }

    /// True if all brokers run Martlet, which is required for storing ownership tokens. An ownership token is a random
    /// value that proves that this cluster owns the bucket.
    ///
    /// A token is stored by an APPEND operation on a Martlet-specific cluster config. An Apache Kafka node does not
    /// support APPEND for that config.
    private var canStoreTokens: Bool { context.image.allBrokers.allSatisfy { $0.isMartlet } }

    private func isDue(_ owner: BucketOwner) -> Bool {
        owner.addresses != context.brokerAddresses
            || canStoreTokens
                && owner.needsRenewal(
                    changeOffset: changeOffset ?? .zero, now: context.loop.wallTime)
    }

    private func startRenewal(of owner: BucketOwner) {
        let rank = context.image.allBrokers.count {
            $0.id < context.nodeID && $0.isMartlet && $0.isActive
        }
        dueCount = isDue(owner) ? dueCount + 1 : 0
        guard dueCount > rank * Self.runsPerRank else { return finish(nil) }
        var next = owner
        next.addresses = context.brokerAddresses
        // The bucket's owner object lists the addresses of the owning cluster's brokers. If the addresses have changed,
        // update that object at once, because a new broker cannot upload until its address is listed.
        guard next == owner else {
            return service.ownership.replace(with: next, in: context, finish)
        }
        let obsolete = owner.obsoleteTokens(among: context.ownerTokens)
        let issued = IssuedToken(
            token: UUID.random { context.node.world.entropy.next() }.description,
            offset: context.image.position.lastOffset, owner: owner)
        service.metadata.changeOwnerTokens(.append, [issued.token], in: context) { [self] failure in
            guard failure == nil else { return finish(failure) }
            renewal = issued
            guard !obsolete.isEmpty else { return finish(nil) }
            service.metadata.changeOwnerTokens(.subtract, obsolete, in: context, then: finish)
        }
    }

    private func finish(_ failure: RemoteLogFailure?) {
        isRunning = false
        log(failure)
    }

    private func log(_ failure: RemoteLogFailure?) {
        guard let failure else { return }
        context.node.log.write(
            failure.logLevel, "remoteLogOperationFailed", peer: "confirmOwner",
            ["operation": "confirmOwner", "cause": failure.description])
    }
}
