internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import Replicas
internal import ServerCore
internal import Telemetry

/// The periodic task that checks that this cluster owns its key prefix in the bucket (docs/design/tiered-storage.md).
/// The task also renews the random token that proves the ownership. Confined to the event loop of the first shard.
///
/// A renewal takes two runs of the task. The first run adds a new token to the cluster metadata, so that the other
/// brokers receive the token. The second run writes the token to the bucket.
///
/// A clone is a cluster that runs on copies of the original cluster's disks. A clone must never lock the running
/// original out of the bucket. A broker therefore renews the token only if the bucket lists that broker as a member of
/// the original cluster. A listed broker adds the other brokers of its cluster to the list.
///
/// A broker that is not listed can only ask to take over the prefix. It stores that request in the bucket, and any
/// listed broker that is running rejects the request.
final class OwnerTokenRenewer {
    /// A new random token with which the cluster proves that it owns its key prefix in the bucket. The token has been
    /// added to the cluster metadata, but has not been written to the bucket yet.
    private struct IssuedToken {
        let token: String
        /// The offset that the broker had reached in the metadata log just before it added this ownership token to the
        /// cluster metadata.
        let offset: Offset
        /// The contents of the owner object at the time when the broker issued `token`. The owner object is the object
        /// in the bucket that names the cluster that owns the key prefix.
        let owner: BucketOwner
    }

    /// The number of runs that this periodic task skips for each active broker with a lower ID, before it renews the
    /// token that proves ownership of the bucket's key prefix. Because each broker has a different delay, usually only
    /// one broker renews the token.
    private static let runsPerRank = 3

    private let service: RemoteLogService
    private let context: ShardContext
    /// The metadata offset at which this broker last saw a topic's configs change. Until the first change, the value is
    /// the metadata offset at the broker's startup.
    ///
    /// The cluster proves that it owns its remote segments with a random token that it stores in the bucket. The
    /// cluster must renew that token after a broker has started or a topic's configs have changed. A token that was
    /// issued before this offset is therefore due for renewal.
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
        // An object in the bucket lists the broker processes of the cluster that owns the remote segments. A broker
        // uses this list to prove that it belongs to that cluster and not to a clone.
        //
        // Update the list as soon as a broker restarts. Otherwise a rolling restart onto other machines could replace
        // all listed processes, and no broker could give that proof.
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
            // Try to become the owner of the key prefix only if the current owner was just read from the bucket. If
            // that read has failed, the cached owner is outdated.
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
                ownership.replace(with: next, in: context, finish)
            } else if renewsToken {
                renewToken(of: owner)
            } else {
                finish(nil)
            }
        }
    }

    private func advanceClaim(to owner: BucketOwner) {
        // This broker is trying to make its cluster the owner of the key prefix in the bucket. Continue only while the
        // controller is renewing this broker's lease, because this broker's list of registered brokers may otherwise be
        // outdated.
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

    /// True if this cluster can store the random tokens that prove its ownership of the bucket. The tokens are a list
    /// in a cluster config. The value is false while any broker runs Apache Kafka, because Kafka cannot append values
    /// to a config that it does not know.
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
