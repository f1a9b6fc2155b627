internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import Replicas
internal import ServerCore
internal import Telemetry

/// The periodic task that confirms the ownership of the prefix and renews the owner token (decision 0370). Confined to
/// the loop of the first shard.
///
/// One run adds a token to the cluster metadata, and the next run writes that token to the owner object. The other
/// brokers have received the token by then.
///
/// A copy of the cluster can renew the token before the original cluster does. The original cluster then disputes the
/// ownership, and a broker that has started deletes nothing until that dispute has had time to arrive (decision 0411).
final class OwnerTokenRenewer {
    /// A token that a run has added to the cluster metadata.
    private struct IssuedToken {
        let token: String
        /// The offset of the cluster metadata before the token was added.
        let offset: Offset
        /// The owner object that the run had read.
        let owner: BucketOwner
    }

    /// The number of runs that a broker waits for each active broker with a lower ID, so that usually only one broker
    /// renews the token.
    private static let runsPerRank = 3
    /// The number of runs that must find a token from after this broker's start before the broker deletes segments. A
    /// running original cluster needs two runs to dispute that token.
    private static let probationRuns = 5

    private let service: RemoteLogService
    private let context: ShardContext
    /// The metadata offset at which this broker started.
    private var startOffset: Offset?
    /// The metadata offset at which this broker started, or at which it last saw a change of a topic's configs.
    private var changeOffset = Offset.zero
    /// The token that the next run writes to the owner object.
    private var renewal: IssuedToken?
    /// The token with which a fenced broker checks that its cluster metadata is up to date.
    private var probe: IssuedToken?
    private var remainingProbationRuns = OwnerTokenRenewer.probationRuns
    /// The number of consecutive runs that have found a renewal to be due.
    private var dueCount = 0
    private var isRunning = false

    init(service: RemoteLogService, context: ShardContext) {
        (self.service, self.context) = (service, context)
    }

    func metadataChanged(_ delta: MetadataDelta) {
        guard startOffset == nil || delta.configs.elements.contains(where: { $0.kind == .topic })
        else { return }
        changeOffset = context.image.position.lastOffset
        startOffset = startOffset ?? changeOffset
    }

    func run() {
        guard !isRunning, !context.isBucketReadOnly else { return }
        isRunning = true
        // A cluster without segments claims the prefix only with its first upload.
        service.ownership.confirm(mayClaim: !service.metadata.partitions.isEmpty, in: context) {
            [self] failure in
            if failure == nil, let owner = service.ownership.confirmedOwner {
                probe = nil
                advanceProbation(with: owner)
                log(service.ownership.dispute)
                renewToken(of: owner)
            } else if failure?.cause == .foreignBucket, let denial = service.ownership.denial,
                denial.reason == .outdatedMetadata, !context.isBucketReadOnly
            {
                log(failure)
                disputeOwnership(of: denial.owner)
            } else {
                finish(failure?.cause == .store(.noSuchKey) ? nil : failure)
            }
        }
    }

    private func advanceProbation(with owner: BucketOwner) {
        if remainingProbationRuns > 0, owner.isRenewed(since: startOffset ?? .zero) {
            remainingProbationRuns -= 1
        }
        if remainingProbationRuns == 0 || !canStoreTokens { service.ownership.endProbation() }
    }

    private func renewToken(of owner: BucketOwner) {
        guard let issued = renewal.take() else { return startRenewal(of: owner) }
        // Another broker may have renewed the token in the meantime.
        guard owner.token == issued.owner.token, context.ownerTokens.contains(issued.token) else {
            return finish(nil)
        }
        var next = owner
        next.renew(
            token: issued.token, issuedAt: issued.offset, startOffset: startOffset ?? .zero,
            now: context.loop.wallTime)
        service.ownership.replace(with: next, in: context, finish)
    }

    /// Marks the owner object as disputed if the owner may be a copy of this cluster.
    ///
    /// A broker also lacks a token of its own cluster while its metadata lags. The broker therefore adds a probe token
    /// to the metadata first. Once the broker has received the probe, it has also received all earlier tokens.
    private func disputeOwnership(of owner: BucketOwner) {
        let tokens = context.ownerTokens
        guard !owner.isDisputed, owner.mayBeCopy(ofClusterWith: tokens) else { return finish(nil) }
        guard let probe, probe.owner.mayBeCopy(ofClusterWith: tokens) else {
            return issueToken(after: owner) { [self] issued in
                self.probe = issued
                finish(nil)
            }
        }
        guard tokens.contains(probe.token) else { return finish(nil) }
        var disputed = owner
        disputed.isDisputed = true
        service.ownership.replace(with: disputed, in: context, finish)
    }

    /// Adds a new token to the cluster metadata, and calls `then`. A failure ends the run instead.
    private func issueToken(after owner: BucketOwner, then: @escaping (IssuedToken) -> Void) {
        let issued = IssuedToken(
            token: UUID.random { context.node.world.entropy.next() }.description,
            offset: context.image.position.lastOffset, owner: owner)
        service.metadata.changeOwnerTokens(.append, [issued.token], in: context) { [self] failure in
            if failure == nil { then(issued) } else { finish(failure) }
        }
    }

    /// False while a broker runs Apache Kafka, which cannot append to a config that it does not know.
    private var canStoreTokens: Bool { context.image.allBrokers.allSatisfy { $0.isMartlet } }

    private func isDue(_ owner: BucketOwner) -> Bool {
        owner.addresses != context.brokerAddresses
            || canStoreTokens
                && owner.needsRenewal(changeOffset: changeOffset, now: context.loop.wallTime)
    }

    private func startRenewal(of owner: BucketOwner) {
        let rank = context.image.allBrokers.count {
            $0.id < context.nodeID && $0.isMartlet && $0.isActive
        }
        dueCount = isDue(owner) ? dueCount + 1 : 0
        guard dueCount > rank * Self.runsPerRank else { return finish(nil) }
        var next = owner
        next.addresses = context.brokerAddresses
        // A new broker cannot upload until the object has its address, so the addresses do not wait for a token.
        guard next == owner else {
            return service.ownership.replace(with: next, in: context, finish)
        }
        let obsolete = owner.obsoleteTokens(among: context.ownerTokens)
        issueToken(after: owner) { [self] issued in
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
