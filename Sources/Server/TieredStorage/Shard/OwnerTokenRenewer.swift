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
final class OwnerTokenRenewer {
    /// The number of runs that a broker waits for each active broker with a lower ID, so that usually only one broker
    /// renews the token.
    private static let runsPerRank = 3

    private let service: RemoteLogService
    private let context: ShardContext
    /// The metadata offset at which this broker started, or at which it last saw a change of a topic's configs.
    private var changeOffset: Offset?
    /// The owner object that the next run writes, and the token that the object replaces.
    private var renewal: (owner: BucketOwner, replacedToken: String?)?
    /// The number of consecutive runs that have found a renewal to be due.
    private var dueCount = 0
    private var isRunning = false

    init(service: RemoteLogService, context: ShardContext) {
        (self.service, self.context) = (service, context)
    }

    func metadataChanged(_ delta: MetadataDelta) {
        guard changeOffset == nil || delta.configs.elements.contains(where: { $0.kind == .topic })
        else { return }
        changeOffset = context.image.position.lastOffset
    }

    func run() {
        guard !isRunning, !context.isBucketReadOnly else { return }
        if renewal == nil, let owner = service.ownership.confirmedOwner, !isDue(owner) {
            dueCount = 0
            return
        }
        isRunning = true
        // A cluster without segments claims the prefix only with its first upload.
        service.ownership.confirm(mayClaim: !service.metadata.partitions.isEmpty, in: context) {
            [self] failure in
            guard failure == nil, let owner = service.ownership.confirmedOwner else {
                return finish(failure?.cause == .store(.noSuchKey) ? nil : failure)
            }
            guard let (next, replacedToken) = renewal.take() else { return startRenewal(of: owner) }
            // Another broker may have renewed the token in the meantime.
            guard owner.token == replacedToken, next.token.map(context.ownerTokens.contains) == true
            else { return finish(nil) }
            service.ownership.replace(with: next, in: context, finish)
        }
    }

    /// False while a broker runs Apache Kafka, which cannot append to a config that it does not know.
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
        // A new broker cannot upload until the object has its address, so the addresses do not wait for a token.
        guard next == owner else {
            return service.ownership.replace(with: next, in: context, finish)
        }
        let obsolete = owner.obsoleteTokens(among: context.ownerTokens)
        let token = UUID.random { context.node.world.entropy.next() }.description
        (next.token, next.metadataOffset) = (token, context.image.position.lastOffset)
        next.renewalTime = context.loop.wallTime
        service.metadata.changeOwnerTokens(.append, [token], in: context) { [self, next] failure in
            if failure == nil { renewal = (next, owner.token) }
            guard failure == nil, !obsolete.isEmpty else { return finish(failure) }
            service.metadata.changeOwnerTokens(.subtract, obsolete, in: context, then: finish)
        }
    }

    private func finish(_ failure: RemoteLogFailure?) {
        isRunning = false
        guard let failure else { return }
        context.node.log.write(
            failure.logLevel, "remoteLogOperationFailed", peer: "confirmOwner",
            ["operation": "confirmOwner", "cause": failure.description])
    }
}
