internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import Replicas
internal import ServerCore
internal import Telemetry

/// The periodic task that checks that this cluster owns its key prefix in the bucket, and renews the random token that
/// proves the ownership (docs/design/tiered-storage.md). Confined to the event loop of the first shard.
///
/// One run of the task adds a token to the cluster metadata. The next run writes that token to the *owner object*,
/// which is the bucket object that names the owning cluster. The other brokers have received the token by then.
///
/// Only a *confirmed* broker, which is known not to belong to a clone of the cluster, renews the token. Any other
/// broker can only write a *claim*, which is a request to take over the prefix, to the owner object. A confirmed broker
/// rejects such claims, so a clone never fences the original cluster while that cluster is running. A confirmed broker
/// also confirms the other brokers of its own cluster.
final class OwnerTokenRenewer {
    /// An ownership token that was added to the cluster metadata, but is not yet in the bucket's owner object.
    private struct IssuedToken {
        let token: String
        /// The offset of the metadata log that this broker had reached before it added the token.
        let offset: Offset
        /// The contents of the bucket's owner object when the token was issued.
        let owner: BucketOwner
    }

    /// The delay before a broker renews the ownership token, counted in runs of this periodic task. The broker waits
    /// this many runs for each active broker that has a lower ID. As a result, usually only one broker renews the
    /// token.
    private static let runsPerRank = 3

    private let service: RemoteLogService
    private let context: ShardContext
    /// The offset of the metadata log at which this broker last saw a change of a topic's configs. Until the first such
    /// change, the value is the offset at which the broker started. The task uses this offset to decide whether the
    /// ownership token needs a renewal.
    private var changeOffset: Offset?
    /// The ownership token that the next run of this task writes to the bucket's owner object, or nil.
    private var renewal: IssuedToken?
    /// The number of consecutive runs of this task in which the ownership token was due for renewal.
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
        // After a broker has restarted, immediately list its new process in the bucket's owner object. A rolling
        // restart can move all brokers to other machines before this task runs again. No broker could then prove that
        // this cluster is the original cluster and not a clone.
        let hasNewProcess = delta.brokers.elements.contains {
            delta.before.broker($0)?.incarnationID != context.image.broker($0)?.incarnationID
        }
        if hasNewProcess, service.ownership.owner != nil { run(renewsToken: false) }
    }

    func run(renewsToken: Bool = true) {
        guard !isRunning, !context.isBucketReadOnly else { return }
        isRunning = true
        let ownership = service.ownership
        // A cluster without remote segments does not create the bucket's owner object until its first upload.
        ownership.confirm(mayClaim: !service.metadata.partitions.isEmpty, in: context) {
            [self] failure in
            // Try to take over the key prefix only if the owner object was just read. After a failed read, the cached
            // ownership state is outdated.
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
            // Update the bucket's owner object only while the controller is renewing this broker's lease. Otherwise
            // this broker's metadata may have an outdated list of registered brokers.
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
        // Continue the takeover of the key prefix only while the controller is renewing this broker's lease. Otherwise
        // this broker's list of registered brokers may be outdated.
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
        // Abandon this renewal if another broker has renewed the ownership token since this broker issued its token.
        guard owner.token == issued.owner.token, context.ownerTokens.contains(issued.token) else {
            return finish(nil)
        }
        var next = owner
        (next.token, next.metadataOffset) = (issued.token, issued.offset)
        next.renewalTime = context.loop.wallTime
        service.ownership.replace(with: next, in: context, finish)
    }

    /// True if the ownership tokens can be stored in a cluster config. False while a broker runs Apache Kafka, which
    /// cannot append to a config that it does not know.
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
        // Write changed broker addresses to the owner object without waiting for a new token, because a new broker
        // cannot upload until that object lists its address.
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
