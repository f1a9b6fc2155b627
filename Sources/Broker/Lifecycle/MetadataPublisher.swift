internal import Configuration
internal import InternalRecords
internal import Metadata
internal import Model
internal import Ports
internal import Security
internal import Telemetry

/// Replays committed metadata for the broker's role and publishes each new image to the loops. Lives on the
/// metadata loop.
///
/// What is committed in one turn is published once. Every loop says when it has taken up an image; the lowest
/// of their offsets is what this broker has applied, and is told with heartbeats.
final class MetadataPublisher {
    private let node: Node
    private let loop: any Loop
    private let shards: [LoopBound<Shard>]
    /// The shard of the controller listeners, which owns no partitions.
    var listenerShard: LoopBound<Shard>?
    private var replay = MetadataReplay()
    /// Up to where records were replayed, those of an open transaction included.
    private(set) var replayedOffset = Offset.none
    private var applied: [Offset]
    private var isArmed = false
    /// What must be replayed before the loops are shown anything.
    private var gate: Gate
    private enum Gate {
        /// The broker is not registered yet.
        case closed
        /// Closed below the broker's registration.
        case opensAt(Offset)
        case open
    }
    /// Called when all loops have applied more.
    var appliedMore: (() -> Void)?
    private let lastOffset: Gauge
    private let lastTimestamp: Gauge
    private let failures: Counter

    init(node: Node, shards: [LoopBound<Shard>]) {
        self.node = node
        self.shards = shards
        loop = node.world.metadataLoop
        applied = Array(repeating: .none, count: shards.count)
        gate = node.configuration.isBroker ? .closed : .open
        lastOffset = node.metrics.gauge(Catalogue.brokerMetadataOffset)
        lastTimestamp = node.metrics.gauge(Catalogue.brokerMetadataTimestamp)
        failures = node.metrics.counter(Catalogue.metadataApplyErrors)
    }

    /// Access rules were replayed that the loops do not know.
    private var hasNewAccess = true
    /// Passwords were replayed that the loops do not know.
    private var hasNewCredentials = true
    /// Where the log ended at the start. Below, what the loops know already is newer than what is replayed.
    var storedEnd = Offset.zero
    /// The quorum has told what is committed. What lay on the disk may lack rules that were made since.
    private var isOfThePresent = false

    /// The newest image, which loops may not have taken up yet.
    var image: MetadataImage { replay.published }

    /// What a snapshot may be made of; nil in the middle of a metadata transaction.
    var snapshotImage: MetadataImage? { replay.isInTransaction ? nil : replay.latest }

    /// What every loop has taken up.
    var appliedOffset: Offset { applied.min() ?? .none }

    /// Records were committed, up to `position`.
    func committed(_ records: [MetadataRecord], endingAt position: MetadataPosition) {
        isOfThePresent = true
        replayed(records, endingAt: position)
    }

    private func replayed(_ records: [MetadataRecord], endingAt position: MetadataPosition) {
        do throws(ReplayError) {
            try replay.replay(records, endingAt: position)
        } catch {
            // The controllers replayed the same records: going on would mean another state than theirs.
            failures.add()
            node.log.error(
                "metadataReplayFailed",
                ["offset": position.lastOffset.rawValue, "cause": "\(error)"])
            preconditionFailure("metadata at \(position.lastOffset.rawValue): \(error)")
        }
        replayedOffset = position.lastOffset
        hasNewAccess = hasNewAccess || records.contains(where: \.changesAccess)
        for record in records where record.changesCredentials {
            hasNewCredentials = true
            tell(record)
        }
        arm()
    }

    /// Scripts that make a user and wait for him look for the words that Kafka's log has then.
    private func tell(_ record: MetadataRecord) {
        guard case .userScramCredential(let credential) = record,
            let mechanism = ScramMechanism(rawValue: credential.mechanism)
        else { return }
        let name = String(mechanism.name.map { $0 == "-" ? "_" : $0 })
        node.log.info(
            "userChanged",
            [
                "user": credential.name,
                "inKafkasWords": "Replayed UserScramCredentialRecord creating new entry for "
                    + "\(credential.name) with mechanism \(name)",
            ])
    }

    /// A snapshot replaces everything known before.
    func loaded(_ records: [MetadataRecord], endingAt position: MetadataPosition) {
        replay = MetadataReplay()
        hasNewAccess = true
        hasNewCredentials = true
        for shard in shards { shard.post { $0.mustReconcile = true } }
        replayed(records, endingAt: position)
    }

    /// The broker is registered: from that point on the metadata is of the present.
    ///
    /// The loops see nothing before. A state of the past would have them lead in epochs long gone, which their
    /// logs must not take down, and delete replicas that were made later.
    func registered(at epoch: BrokerEpoch) {
        guard case .closed = gate else { return }
        gate = .opensAt(Offset(epoch.rawValue))
        arm()
    }

    private var isOpen: Bool {
        switch gate {
        case .closed: return false
        case .open: return true
        case .opensAt(let offset):
            guard replay.published.position.lastOffset >= offset else { return false }
            gate = .open
            return true
        }
    }

    private func arm() {
        guard !isArmed else { return }
        isArmed = true
        loop.atEndOfTurn { [weak self] in self?.publish() }
    }

    private func publish() {
        isArmed = false
        publishAccess()
        publishCredentials()
        guard isOpen else { return }
        let (image, delta) = replay.take()
        lastOffset.set(image.position.lastOffset.rawValue)
        lastTimestamp.set(image.position.timestamp.rawValue)
        listenerShard?.post { $0.image = image }
        let me = LoopBound(self, on: loop)
        for (index, shard) in shards.enumerated() {
            shard.post { shard in
                shard.apply(image, delta)
                me.run { $0.applied(image.position.lastOffset, by: index) }
            }
        }
        LeaderChangeListener(node: node, shards: shards).metadataPublished(image, delta)
    }

    /// A controller serves before its broker is registered, so the loops have the rules before everything else.
    private func publishAccess() {
        guard isOfThePresent, hasNewAccess, !replay.isInTransaction,
            let settings = node.configuration.authorization
        else { return }
        hasNewAccess = false
        let authorizer = Authorizer(settings, replay.published)
        for shard in shards { shard.post { $0.accessChanged(authorizer) } }
        listenerShard?.post { $0.accessChanged(authorizer) }
    }

    /// The same for who logs in: nodes do before there is a quorum, and while its first records are on their way.
    private func publishCredentials() {
        guard node.logins.needsCredentials, isOfThePresent, hasNewCredentials,
            !replay.isInTransaction, replayedOffset.next >= storedEnd,
            !replay.published.finalizedFeatures.isEmpty
        else { return }
        hasNewCredentials = false
        let credentials = replay.published.scramCredentials
        for shard in shards { shard.post { $0.credentials = credentials } }
        listenerShard?.post { $0.credentials = credentials }
    }

    private func applied(_ offset: Offset, by shard: Int) {
        let before = appliedOffset
        applied[shard] = offset
        if appliedOffset > before { appliedMore?() }
    }
}
