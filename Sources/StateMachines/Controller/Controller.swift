internal import Configuration
public import InternalRecords
public import Metadata
public import Model

/// The state machine of an active or standby controller. It corresponds to Kafka's `QuorumController`.
///
/// **Decide, check, append, apply.** An operation returns records and a response without changing the image. The
/// driver validates the records with `check`, appends them to the metadata log and passes them to
/// `applyAppendedRecords`. That updates the uncommitted image, so the next operation sees them. The driver sends the
/// response once the high watermark has passed the records.
///
/// **Committed state.** Every controller also replays the committed log. A standby can therefore become active as soon
/// as it is elected. A controller that loses leadership reverts to the committed image, wherever the log is truncated.
/// Images are persistent data structures, and the two images are merged whenever nothing is pending, so keeping both is
/// cheap.
///
/// The active controller also has in-memory state that lasts for one term: broker heartbeats (`BrokerHeartbeatManager`)
/// and timers. The driver passes the time as `now`, and `nextDeadline` gives the time of the next timer-driven task.
public struct Controller: Sendable {
    public let settings: ControllerSettings
    /// The latest metadata image. On the active controller it includes uncommitted records.
    public private(set) var image = MetadataImage()
    /// The in-memory state of the active controller, or nil while this controller is a standby.
    var active: ActiveState?
    /// This node's static configs merged with the dynamic broker configs. They supply the topic defaults.
    private(set) var broker: BrokerSettings
    private(set) var defaults: TopicDefaults
    var random: PRNG
    /// The loader that replays the committed records of the metadata log into an image.
    private var log = MetadataBatchLoader()

    /// Creates a standby controller.
    ///
    /// - Parameter seed: The random seed for topic ids and replica placement. Use a new one for each process start.
    public init(_ settings: ControllerSettings, seed: UInt64) {
        self.settings = settings
        broker = settings.broker
        defaults = TopicDefaults(settings.broker)
        random = PRNG(seed: seed)
    }

    /// The state that exists only while this controller is active.
    struct ActiveState: Sendable {
        let term: Term
        var liveness = BrokerHeartbeatManager()
        var reachability = BrokerReachabilityTracker()
        var timers: ControllerTimers
        var balancer: BalancerSession
        var deletedTopics: DeletedTopicQueue
        var logComparisons = LogComparisonManager()
        var preferredElections = PreferredElectionBackoff()
        var rejectedProcesses = RejectedProcessTracker()
        /// The offset of the last appended record that is not committed yet, or nil if all records are committed.
        var lastPending: Offset?
    }

    /// Whether this is the active controller.
    public var isActive: Bool { active != nil }

    /// The image at the high watermark, which is safe to expose to clients.
    public var committedImage: MetadataImage { log.published }

    /// The offset of the last uncommitted metadata record, or nil if all records are committed. The result of a new
    /// operation depends on the records up to this offset.
    public var lastPendingOffset: Offset? { active?.lastPending }

    /// A working copy of the latest metadata image, in which an operation collects its records.
    var draft: MetadataDraft {
        var draft = MetadataDraft(from: image, defaults: defaults)
        draft.unreachableBrokers = unreachableBrokers
        return draft
    }
}

// MARK: - The committed log

extension Controller {
    /// Replays committed metadata records, regardless of which controller wrote them. For a control batch, `records` is
    /// empty and only the log position advances.
    public mutating func replayCommitted(
        _ records: [MetadataRecord], endingAt position: MetadataPosition
    ) throws(MetadataReplayError) {
        try log.replay(records, endingAt: position)
        let delta = log.takeUpdate().delta
        if active == nil {
            image = log.latest
            if delta.configs.elements.contains(where: { $0.kind == .broker }) { refreshSettings() }
        } else if let pending = active?.lastPending, pending <= position.lastOffset {
            active?.lastPending = nil
            image.advance(to: position)
            log = MetadataBatchLoader(from: image)
        }
    }

    /// Discards all metadata before a snapshot is loaded.
    public mutating func reset() {
        precondition(active == nil, "an active controller must not load a snapshot")
        log = MetadataBatchLoader()
        image = MetadataImage()
        refreshSettings()
    }
}

// MARK: - Activation

extension Controller {
    /// Makes this the active controller. All records of earlier terms must have been committed and replayed, and none
    /// of this term written yet.
    ///
    /// - Parameter bootstrap: The initial records of a new cluster, used only if the log is empty.
    /// - Returns: The records, possibly none, that the driver must append and apply before any other operation.
    public mutating func becomeActive(
        term: Term, now: Instant, bootstrap: [MetadataRecord]
    ) -> [MetadataRecord] {
        precondition(active == nil, "the controller must not already be active")
        var records: [MetadataRecord] = []
        if log.isInTransaction {
            // The previous controller left a metadata transaction open.
            let record = AbortTransactionRecord(reason: "the controller changed")
            records.append(.abortTransaction(record))
            image = log.published
        }
        if image.features.isEmpty { records += initialRecords(with: bootstrap) }
        active = ActiveState(
            term: term, timers: ControllerTimers(settings, now: now),
            balancer: BalancerSession(now: now), deletedTopics: DeletedTopicQueue(image))
        if image.hasDeletedTopics { active?.timers.deletedTopics = now }
        for registration in image.allBrokers {
            // A broker fenced by an earlier controller, at any offset so far, may not have replayed its fencing yet.
            trackRegistration(registration, at: image.position.lastOffset, now: now)
        }
        scheduleLogComparison(now: now)
        scheduleTargetFactors(now: now)
        return records
    }

    /// Returns the first records of an empty log: the bootstrap records and the configs that their features and
    /// their topics require. Only a cluster that is restored from a backup starts with topics.
    private func initialRecords(with bootstrap: [MetadataRecord]) -> [MetadataRecord] {
        var draft = draft
        for record in bootstrap { draft.append(record) }
        if draft.image.hasEligibleLeaderReplicas { setClusterMinInSyncReplicas(in: &draft) }
        let restored = draft.image
        restored.forEachTopic { draft.updateDefaultMinInSync(of: $0) }
        return draft.records
    }

    /// Applies newly appended metadata records to the uncommitted image. The records end at `position`. No other
    /// records may have been applied since these were validated.
    public mutating func applyAppendedRecords(
        _ decision: ValidatedMetadataRecords, endingAt position: MetadataPosition, now: Instant
    ) {
        precondition(active != nil, "only the active controller may accept records")
        guard !decision.records.isEmpty else { return }
        image = decision.image
        for change in decision.changes { trackChange(change, at: position.lastOffset, now: now) }
        if decision.changes.contains(where: { $0 != .nothing }) { scheduleLogComparison(now: now) }
        image.advance(to: position)
        active?.lastPending = position.lastOffset
        active?.timers.recordsWritten(at: now, settings)
    }

    /// Becomes a standby and discards uncommitted changes, because the next leader may not have them.
    public mutating func resign() {
        guard active != nil else { return }
        active = nil
        image = log.latest
        refreshSettings()
    }
}

// MARK: - Tracking applied changes

extension Controller {
    private mutating func trackChange(_ change: MetadataChange, at offset: Offset, now: Instant) {
        switch change {
        case .broker(let id):
            if let registration = image.broker(id) {
                trackRegistration(registration, at: offset, now: now)
                let isLeaving = registration.isInControlledShutdown && !registration.isFenced
                let known = active?.liveness.heartbeatState(of: id)?.shutdownOffset
                if isLeaving, known == nil { active?.liveness.enteredShutdown(id, offset: offset) }
            } else {
                active?.liveness.unregistered(id)
                active?.balancer.brokerChanged(id, isOnline: false, now: now)
            }
            scheduleTargetFactors(now: now)
        case .config(let resource) where resource.kind == .broker:
            refreshSettings()
            scheduleTargetFactors(now: now)
        case .topicCreated(let id) where image.targetReplicationFactor(of: id) != nil:
            scheduleTargetFactors(now: now)
        case .config(let resource) where resource.kind == .deletedTopic:
            if let id = resource.deletedTopicID { active?.deletedTopics.update(id, from: image) }
            active?.timers.deletedTopics = now
        default: break
        }
    }

    private mutating func trackRegistration(
        _ registration: BrokerRegistration, at offset: Offset, now: Instant
    ) {
        let session = session(of: registration)
        let grace = registration.isMartlet ? settings.activationGrace : session
        active?.liveness.registered(
            registration, at: offset, session: session, deadline: now + grace, now: now)
        active?.balancer.brokerChanged(registration.id, isOnline: registration.isActive, now: now)
    }

    /// Returns the session timeout that applies to the broker.
    func session(of broker: BrokerRegistration) -> Duration {
        broker.isMartlet ? settings.martletSessionTimeout : settings.kafkaSessionTimeout
    }

    private mutating func refreshSettings() {
        var own = settings.broker
        let id = Identifier(node: settings.nodeID)
        // Ignore invalid values. Configs are validated when written, so these can only come from another version.
        _ = own.replaceDynamic(
            clusterDefault: image.dictionary(of: ConfigResource(.broker, "")),
            perBroker: image.dictionary(of: ConfigResource(.broker, id)))
        broker = own
        defaults = TopicDefaults(own)
    }
}
