internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import Replicas
internal import ServerCore
internal import Telemetry

/// The periodic task that checks that this cluster owns its key prefix in the bucket (docs/design/tiered-storage.md).
/// Confined to the event loop of the first shard.
///
/// The cluster proves its ownership with a random token, which this task renews. One run of the task adds a new token
/// to the cluster metadata, so that all brokers receive it. The next run writes the token to the bucket.
///
/// Someone may start a second cluster on copies of this cluster's disks. If that clone renewed the token, it would lock
/// the original cluster out of the bucket. To prevent this, the bucket stores a list of the original cluster's brokers:
///
/// - A broker on the list renews the token, and adds the other brokers of its cluster to the list.
/// - A broker that is not on the list cannot renew the token. It can only write to the bucket a request for ownership
///   of the prefix. If any broker on the list is running, that broker rejects the request.
final class OwnerTokenRenewer {
    /// A new random token with which the cluster proves that it owns its key prefix in the bucket. The token has been
    /// added to the cluster metadata, but has not been written to the bucket yet.
    private struct IssuedToken {
        let token: String
        /// The offset that the broker had reached in the metadata log just before it added this ownership token to the
        /// cluster metadata.
        let offset: Offset
        /// The bucket's ownership record, as this broker read it before it issued `token`. The record names the cluster
        /// that owns the remote segments. The broker later compares this value with the current record, to detect
        /// whether another broker has written a new ownership token in the meantime.
        let owner: BucketOwner
    }

    /// Staggers the renewal of the bucket's ownership token, so that usually only one broker renews the token.
    ///
    /// When a renewal is due, the active broker with the lowest ID starts immediately. The second broker first waits
    /// for this many runs of the periodic task, the third broker for twice as many runs, and so on.
    private static let runsPerRank = 3

    private let service: RemoteLogService
    private let context: ShardContext
    /// The metadata offset of the latest event that requires a new ownership token. The token is a random value with
    /// which this cluster proves that it owns its key prefix in the bucket.
    ///
    /// Two events require a new token: the start of this broker, and a change of a topic's configs. If the current
    /// token was issued at a lower metadata offset than this value, the token is due for renewal.
    private var changeOffset: Offset?
    /// The new token that the next run of this task writes to the bucket, or nil if no renewal is in progress. The
    /// token proves that this cluster owns its key prefix in the bucket.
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
        // If a broker has restarted, update the owner object immediately. The owner object is stored in the bucket, and
        // lists the incarnation IDs of this cluster's brokers. The brokers use that list to prove that their cluster
        // owns the remote segments, and is not a clone of the owner.
        //
        // Without the update, a rolling restart onto other machines could leave only outdated IDs in the list, and the
        // proof would fail.
        let hasNewProcess = delta.brokers.elements.contains {
            delta.before.broker($0)?.incarnationID != context.image.broker($0)?.incarnationID
        }
        if hasNewProcess, service.ownership.owner != nil { run(renewsToken: false) }
    }

    func run(renewsToken: Bool = true) {
        guard !isRunning, !context.isBucketReadOnly else { return }
        isRunning = true
        let ownership = service.ownership
        // An object in the bucket names the cluster that owns the key prefix. If this cluster has no remote segments,
        // do not create that object yet. The first upload creates it.
        ownership.confirm(mayClaim: !service.metadata.partitions.isEmpty, in: context) {
            [self] failure in
            // Claim the key prefix only if `confirm` succeeded in reading the prefix's owner from the bucket. After a
            // failed read, `ownership` may hold an outdated owner. The failure `.foreignBucket` counts as a successful
            // read: it means that the owner is another cluster.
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
            // Update the list of brokers in the bucket's ownership record only while this broker is in contact with the
            // controller. Otherwise this broker's metadata may have an outdated list of registered brokers.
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

    /// Continues the renewal of the token in the same run in which this broker has rejected a clone's claim.
    ///
    /// A running clone writes a new claim after each rejection, until a new token fences that clone. If the renewal
    /// waited for a run that finds no claim, the token might never be renewed.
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
        // Abandon this renewal if another broker has renewed the ownership token in the meantime.
        guard owner.token == issued.owner.token, context.ownerTokens.contains(issued.token) else {
            return finish(nil)
        }
        var next = owner
        (next.token, next.metadataOffset) = (issued.token, issued.offset)
        next.renewalTime = context.loop.wallTime
        service.ownership.replace(with: next, in: context, finish)
    }

    /// True if this cluster can store the random tokens that prove its ownership of the bucket. The tokens are stored
    /// in a list-valued cluster config that only Martlet knows. An Apache Kafka node cannot perform an APPEND operation
    /// on an unknown config, so all brokers must run Martlet.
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
