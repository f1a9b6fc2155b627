internal import Configuration
internal import Health
internal import InternalRecords
package import Metadata
package import Model
internal import Ports
internal import ServerCore
package import Telemetry

/// The component that replays committed metadata and publishes each new image to the shards, like Kafka's
/// `MetadataLoader`. Confined to the metadata loop.
///
/// All records committed in one loop iteration produce one image. Each shard acknowledges an image after applying it.
/// The lowest acknowledged offset is the broker's applied offset, which heartbeats report.
package final class MetadataPublisher {
    private let node: Node
    private let loop: any EventLoop
    private let shards: [LoopBound<any MetadataListener>]
    /// The shard of the controller listeners, which owns no partitions.
    var listenerShard: LoopBound<any MetadataListener>?
    package let dynamicConfigs: DynamicConfigPublisher
    private var replay = MetadataBatchLoader()
    private var invalidConfigs = InvalidConfigReport()
    private var recorder = ClusterChangeRecorder()
    /// The last replayed offset, including the records of an open metadata transaction.
    package private(set) var replayedOffset = Offset.none
    private var applied: [Offset]
    /// The metadata offset at which the publisher saw this broker change from fenced to unfenced, or nil while the
    /// broker is fenced.
    private var unfencedSince: Offset?
    private var isArmed = false
    private var hasReportedOutdatedMetadata = false
    /// Determines when the publisher may send its first metadata image to the shards.
    private var publishingState: PublishingState
    private enum PublishingState {
        /// No metadata image is published, because the broker is not registered yet.
        case closed
        /// Publishing starts when replay reaches this offset, which is the broker's registration record.
        case opensAt(Offset)
        case open
    }
    /// Called when `appliedOffset` advances.
    var appliedOffsetAdvanced: (() -> Void)?
    /// Called after a published change that may make the controller request this broker's log ends (decision 0138).
    var logComparisonMayHaveStarted: (() -> Void)?
    /// Called after a metadata update has been posted to the shards.
    var published: ((MetadataDelta) -> Void)?
    /// Called once, when `metadata.version` rules out a rollback to Kafka 3.6 or earlier.
    package var reachedKafka37: (() -> Void)?
    /// Called once, after the first ACLs have been posted to the shards.
    package var aclsLoaded: (() -> Void)?
    var restorePlanCheck = RestorePlanCheck(bootstrap: [])
    /// Called with the reason if the node must stop instead of applying the metadata.
    var failed: ((String) -> Void)?
    private let lastOffset: Gauge
    private let lastTimestamp: Gauge
    private let failures: Counter

    init(node: Node, shards: [LoopBound<any MetadataListener>]) {
        self.node = node
        self.shards = shards
        loop = node.world.metadataLoop
        applied = Array(repeating: .none, count: shards.count)
        publishingState = node.configuration.isBroker ? .closed : .open
        lastOffset = node.metrics.gauge(MetricCatalog.brokerMetadataOffset)
        lastTimestamp = node.metrics.gauge(MetricCatalog.brokerMetadataTimestamp)
        failures = node.metrics.counter(MetricCatalog.metadataApplyErrors)
        dynamicConfigs = DynamicConfigPublisher(node: node)
        dynamicConfigs.released = { [weak self] isLate in
            // A shard reloads all settings with the first image after a snapshot.
            if isLate { for shard in shards { shard.post { $0.snapshotLoaded() } } }
            self?.arm()
        }
    }

    /// True if replayed ACL changes have not been published to the shards yet.
    private var hasACLChanges = true
    /// True if replayed SCRAM credential changes have not been published to the shards yet.
    private var hasNewCredentials = true
    /// The end offset and epoch that the local metadata log had at startup.
    ///
    /// The publisher must not publish SCRAM credentials until it has replayed the log up to this position. The broker
    /// has already loaded the log's newest credentials at startup, and publishing earlier could replace them with older
    /// credentials.
    var storedEnd = OffsetAndEpoch(offset: .zero, epoch: .zero)
    /// True once the replay has reached `storedEnd`, the position at which the local metadata log ended at startup.
    ///
    /// The value also becomes true when the replay reaches a record whose leader epoch is higher than
    /// `storedEnd.epoch`. This second rule is needed because a new quorum leader may have overwritten the end of the
    /// local log.
    private(set) var hasReplayedStoredLog = false
    /// True once the quorum has delivered committed metadata records. Until then, the metadata loaded from disk may
    /// lack recent ACLs.
    private var hasReceivedCommits = false

    /// The newest image, which the shards may not have applied yet.
    package var image: MetadataImage { replay.published }

    /// The image to use for a snapshot, or nil during a metadata transaction.
    var snapshotImage: MetadataImage? { replay.isInTransaction ? nil : replay.latest }

    /// The highest offset that every shard has applied.
    var appliedOffset: Offset { applied.min() ?? .none }

    /// True if every shard has applied an image in which this broker is unfenced.
    var isUnfencedOnAllShards: Bool { unfencedSince.map { appliedOffset >= $0 } ?? false }

    /// The changes that the most recently replayed batches made.
    package var recentChanges: ClusterChangeLog { recorder.log }

    /// Replays committed records that end at `position`. `controller` is the node that wrote them, if it is known.
    func committed(
        _ records: [MetadataRecord], endingAt position: MetadataPosition,
        controller: BrokerID? = nil
    ) {
        hasReceivedCommits = true
        let before = replay.latest
        replayRecords(records, endingAt: position)
        recorder.record(
            records, before: before, after: replay.latest, controller: controller, now: loop.now)
    }

    private func replayRecords(_ records: [MetadataRecord], endingAt position: MetadataPosition) {
        do throws(MetadataReplayError) {
            try replay.replay(records, endingAt: position)
        } catch {
            // Crash, because this node's state would otherwise diverge from the controllers' state.
            failures.add()
            node.log.error(
                "metadataReplayFailed",
                ["offset": position.lastOffset.rawValue, "cause": "\(error)"])
            preconditionFailure(
                "metadata replay failed at \(position.lastOffset.rawValue): \(error)")
        }
        replayedOffset = position.lastOffset
        if replayedOffset.next >= storedEnd.offset
            || position.term.rawValue > storedEnd.epoch.rawValue
        {
            hasReplayedStoredLog = true
        }
        node.replicaHistory.record(records, image: replay.latest, node: node.configuration.nodeID)
        hasACLChanges = hasACLChanges || records.contains(where: \.changesAcls)
        if records.contains(where: {
            $0.changesDynamicConfigs(of: node.configuration.nodeID) && !$0.storesClusterState
        }) {
            dynamicConfigs.hasChanges = true
        }
        for record in records where record.changesCredentials {
            hasNewCredentials = true
            logCredentialChange(record)
        }
        arm()
    }

    /// Logs a new SCRAM credential in Kafka's wording, because scripts that create a user wait for that line.
    private func logCredentialChange(_ record: MetadataRecord) {
        guard case .userScramCredential(let credential) = record,
            let mechanism = ScramMechanism(rawValue: credential.mechanism)
        else { return }
        let name = String(mechanism.name.map { $0 == "-" ? "_" : $0 })
        node.log.info(
            "userChanged",
            [
                "user": credential.name,
                "kafkaMessage": "Replayed UserScramCredentialRecord creating new entry for "
                    + "\(credential.name) with mechanism \(name)",
            ])
    }

    /// Replaces all replayed state with the contents of a snapshot.
    func loadSnapshot(_ records: [MetadataRecord], endingAt position: MetadataPosition) {
        replay = MetadataBatchLoader()
        hasACLChanges = true
        hasNewCredentials = true
        dynamicConfigs.hasChanges = true
        recorder.recordSnapshot(now: loop.now)
        for shard in shards { shard.post { $0.snapshotLoaded() } }
        replayRecords(records, endingAt: position)
    }

    /// Allows publishing once replay reaches the broker's registration record.
    ///
    /// An earlier metadata image would be stale. Shards that applied it would become leaders in old leader epochs and
    /// would delete replicas that were created later.
    func registered(at epoch: BrokerEpoch) {
        guard case .closed = publishingState else { return }
        publishingState = .opensAt(Offset(epoch.rawValue))
        arm()
    }

    private var isOpen: Bool {
        switch publishingState {
        case .closed: return false
        case .open: return true
        case .opensAt(let offset):
            guard replay.published.position.lastOffset >= offset else { return false }
            publishingState = .open
            return true
        }
    }

    private func arm() {
        guard !isArmed else { return }
        isArmed = true
        loop.atEndOfIteration { [weak self] in self?.publish() }
    }

    private func publish() {
        isArmed = false
        publishACLs()
        publishCredentials()
        guard isOpen else { return }
        if let mismatch = restorePlanCheck.mismatch(in: replay.published) {
            publishingState = .closed
            failed?(mismatch)
            return
        }
        // A controller-only node publishes while it replays its log, which may contain outdated configs.
        if !replay.isInTransaction, node.configuration.isBroker || hasReplayedStoredLog {
            dynamicConfigs.publish(replay.published)
        }
        guard !dynamicConfigs.isHolding else { return }
        let (image, delta) = replay.takeUpdate()
        publishDeletionHold(of: image)
        reportOutdatedMetadata(in: image)
        if node.configuration.isBroker { invalidConfigs.update(image, delta, on: node) }
        if image.metadataVersion.hasControllerRegistrations { reachedKafka37.take()?() }
        lastOffset.set(image.position.lastOffset.rawValue)
        lastTimestamp.set(image.position.timestamp.rawValue)
        let isUnfenced = image.broker(node.configuration.nodeID)?.isFenced == false
        unfencedSince = isUnfenced ? unfencedSince ?? image.position.lastOffset : nil
        listenerShard?.post { $0.replaceImage(with: image) }
        let me = LoopBound(self, on: loop)
        for (index, shard) in shards.enumerated() {
            shard.post { shard in
                shard.apply(image, delta)
                me.run { $0.applied(image.position.lastOffset, by: index) }
            }
        }
        LeaderChangeListener(node: node, shards: shards).metadataPublished(image, delta)
        if !delta.brokers.isEmpty, image.allBrokers.contains(where: \.hasUnverifiedLogs) {
            logComparisonMayHaveStarted?()
        }
        published?(delta)
    }

    private func reportOutdatedMetadata(in image: MetadataImage) {
        guard !hasReportedOutdatedMetadata, hasReplayedStoredLog, !image.finalizedFeatures.isEmpty
        else { return }
        hasReportedOutdatedMetadata = true
        OutdatedMetadataReport(image: image).write(to: node.log)
    }

    /// Suspends or resumes the deletion of records on this broker, as `image` requires, and logs any change. Deletion
    /// is suspended after the recovery of a lost controller quorum, because the recovered metadata may be outdated
    /// (`DeletionHold`).
    ///
    /// Call this method before the broker applies `image` to its partitions, because applying the image can itself
    /// delete records.
    private func publishDeletionHold(of image: MetadataImage) {
        let wasHeld = node.setAside.isDeletionHeld == true
        let isHeld = image.deletionHold.covers(node.configuration.nodeID)
        node.setAside.isDeletionHeld = isHeld
        if wasHeld, !isHeld { node.log.info("deletionsResumed", [:]) }
        guard isHeld, !wasHeld else { return }
        node.log.warn(
            "deletionsHeld",
            [
                "cause": "The quorum was recovered from metadata that may be outdated.",
                "remedy": [Remedy.reviewRecoveredConfigs, .confirmRecovery].text,
            ])
    }

    /// Publishes ACLs independently of the image, because a combined node serves controller requests before its broker
    /// is registered.
    private func publishACLs() {
        guard hasReceivedCommits, hasACLChanges, !replay.isInTransaction,
            let settings = node.configuration.authorization
        else { return }
        hasACLChanges = false
        let authorizer = Authorizer(settings, replay.published)
        for shard in shards { shard.post { $0.updateAuthorizer(authorizer) } }
        listenerShard?.post { $0.updateAuthorizer(authorizer) }
        aclsLoaded.take()?()
    }

    /// Publishes SCRAM credentials independently of the image, because nodes authenticate before the quorum has formed
    /// and while its first records are replicated.
    private func publishCredentials() {
        guard node.authConfig.needsCredentials, hasReceivedCommits, hasNewCredentials,
            !replay.isInTransaction, hasReplayedStoredLog,
            !replay.published.finalizedFeatures.isEmpty
        else { return }
        hasNewCredentials = false
        let credentials = replay.published.scramCredentials
        for shard in shards { shard.post { $0.credentialsChanged(credentials) } }
        listenerShard?.post { $0.credentialsChanged(credentials) }
    }

    private func applied(_ offset: Offset, by shard: Int) {
        let before = appliedOffset
        applied[shard] = offset
        if appliedOffset > before { appliedOffsetAdvanced?() }
    }
}

extension MetadataRecord {
    /// True if the record changes a config that stores state of the balancer (`balancer.…`) or of tiered storage.
    ///
    /// A config change normally makes a node reload its dynamic configs, including its TLS keys. The node skips the
    /// reload for the balancer and tiered storage state, because that state changes often and is read directly from the
    /// metadata image.
    fileprivate var storesClusterState: Bool {
        guard case .config(let record) = self else { return false }
        return record.name.hasPrefix("balancer.")
            || record.name == "remote.log.storage.owner.tokens"
            || DeletedTieredTopics.isConfig(record.name)
    }
}
