public import Model

/// The state machine of a worker's membership in its group. It corresponds to Kafka's `WorkerCoordinator`, and to the
/// rebalance logic of `DistributedHerder`.
///
/// The driver passes in events, and then calls `advance` and performs the effects. At most one request to the
/// coordinator is in flight. After `disconnect`, the driver must discard the response to the request in flight.
public struct WorkerMembership: Sendable {
    /// The worker's group settings. Names in brackets are the corresponding worker properties.
    public struct Configuration: Hashable, Sendable {
        /// The URL at which other workers reach this worker.
        public var url: String
        /// The time without a heartbeat after which the coordinator removes the worker. [`session.timeout.ms`]
        public var sessionTimeout = Duration.seconds(10)
        /// The interval between the worker's heartbeats to the coordinator. [`heartbeat.interval.ms`]
        public var heartbeatInterval = Duration.seconds(3)
        /// How long the coordinator waits for the worker to rejoin during a rebalance. [`rebalance.timeout.ms`]
        public var rebalanceTimeout = Duration.seconds(60)
        /// How long a lost worker's connectors and tasks stay unassigned. [`scheduled.rebalance.max.delay.ms`]
        public var lostWorkerDelay = Duration.zero
        /// The newest protocol that the worker offers. [`connect.protocol`]
        public var groupProtocol = GroupProtocol.sessioned

        public init(url: String) { self.url = url }
    }

    public enum Effect: Hashable, Sendable {
        case findCoordinator
        case disconnect
        case join(WorkerMetadata)
        /// Sends SyncGroup. Only the leader sends assignments, which are in the order of the members.
        case sync([MemberAssignment])
        case heartbeat
        /// Reads the config topic to its end, and then calls `configReadEnded`.
        case readConfig
    }

    public struct MemberAssignment: Hashable, Sendable {
        public let memberID: Identifier
        public let assignment: WorkerAssignment
    }

    /// The legal transitions are:
    ///
    ///     unjoined → joining → (leader: readingConfig → assigning →) syncing → stable
    ///     any state → unjoined
    private enum State {
        case unjoined
        case joining
        case readingConfig([(id: Identifier, metadata: WorkerMetadata)])
        /// The worker must send SyncGroup. The list of members is empty unless the worker is the leader.
        case assigning([(id: Identifier, metadata: WorkerMetadata)])
        case syncing
        case stable
    }

    private static let retryBackoff = Duration.milliseconds(200)

    public let configuration: Configuration
    public private(set) var memberID: Identifier = ""
    public private(set) var generation: Int32 = -1
    /// The protocol that the coordinator selected for `generation`.
    public private(set) var groupProtocol: GroupProtocol
    /// The connectors and tasks that this worker may run.
    public private(set) var jobs: Set<Job> = []
    /// The latest assignment, or nil if the worker has received no assignment since it started or lost its membership.
    public private(set) var assignment: WorkerAssignment?
    public private(set) var coordinator: Endpoint?
    public private(set) var rebalanceCount = 0
    /// The time at which the session expires, after which the coordinator may have removed this member.
    public private(set) var sessionEndsAt = Instant.distantFuture
    private var state = State.unjoined
    private var assignor: CooperativeAssignor
    private var isRejoinNeeded = false
    private var rejoinAt = Instant.distantFuture
    private var isHeartbeatInFlight = false
    private var isLookupInFlight = false
    private var nextHeartbeat = Instant.zero
    private var notBefore = Instant.zero
    private var effects: [Effect] = []

    public init(_ configuration: Configuration) {
        (self.configuration, groupProtocol) = (configuration, configuration.groupProtocol)
        assignor = CooperativeAssignor(lostWorkerDelay: configuration.lostWorkerDelay)
    }

    /// True if the worker has a current assignment and no rebalance is known to be in progress.
    public var isStable: Bool { if case .stable = state { !isRejoinNeeded } else { false } }

    public var isLeader: Bool { assignment?.leader == memberID.text }

    private var isAwaitingRebalance: Bool {
        switch state {
        case .joining, .syncing: true
        case .unjoined, .readingConfig, .assigning, .stable: false
        }
    }

    // MARK: Events

    /// Handles the result of `findCoordinator`, which is nil after a failure.
    public mutating func coordinatorFound(_ found: Endpoint?, now: Instant) {
        isLookupInFlight = false
        guard let found else { return notBefore = now + Self.retryBackoff }
        if coordinator != nil, coordinator != found { disconnect() }
        if coordinator == found, isAwaitingRebalance { renewSession(now) }
        coordinator = found
    }

    /// Handles a successful JoinGroup response. Only the leader receives `members`.
    public mutating func joinSucceeded(
        as id: Identifier, generation: Int32, using selected: GroupProtocol,
        members: [(id: Identifier, metadata: WorkerMetadata)], now: Instant
    ) {
        (memberID, self.generation, groupProtocol) = (id, generation, selected)
        renewSession(now)
        state = members.isEmpty ? .assigning([]) : .readingConfig(members.sorted { $0.id < $1.id })
        // Forget the previous assignment if this worker is not the leader, or if the group uses the eager protocol.
        // That protocol cannot delay the reassignment of a lost worker's connectors and tasks.
        if members.isEmpty || selected == .eager { assignor.reset() }
        if !members.isEmpty { effects.append(.readConfig) }
    }

    /// Handles the end of `readConfig`, whether or not it succeeded.
    public mutating func configReadEnded() {
        if case .readingConfig(let members) = state { state = .assigning(members) }
    }

    public mutating func syncSucceeded(_ received: WorkerAssignment, now: Instant) {
        renewSession(now)
        state = .stable
        nextHeartbeat = now + configuration.heartbeatInterval
        rebalanceCount += 1
        isRejoinNeeded = received.hasConfigMismatch || !received.revoked.isEmpty
        guard !received.hasConfigMismatch else { return notBefore = now + Self.retryBackoff }
        assignment = received
        if groupProtocol == .eager { jobs = [] } else { jobs.subtract(received.revoked) }
        jobs.formUnion(received.added)
        rejoinAt = received.delay > .zero ? now + received.delay : .distantFuture
    }

    public mutating func heartbeatSucceeded(now: Instant) {
        isHeartbeatInFlight = false
        renewSession(now)
    }

    /// Handles an error response to the request in flight. A nil `code` means that no valid response arrived.
    ///
    /// - Parameter assignedID: The member ID of a JoinGroup response.
    public mutating func requestFailed(
        _ code: ErrorCode?, assignedID: Identifier = "", now: Instant
    ) {
        isHeartbeatInFlight = false
        switch code {
        case .memberIdRequired?: (memberID, state) = (assignedID, .unjoined)
        case .rebalanceInProgress?:
            renewSession(now)
            if case .stable = state { isRejoinNeeded = true } else { state = .unjoined }
        case .unknownMemberId?, .illegalGeneration?:
            if code == .unknownMemberId { memberID = "" }
            revokeAllJobs()
        default:
            disconnect()
            notBefore = now + Self.retryBackoff
        }
    }

    // MARK: Decisions

    /// Advances the state machine to the time `now`, and returns the effects that the driver must perform.
    ///
    /// - Parameter hasReleasedJobs: Whether all jobs that are not in `jobs` have stopped. The worker rejoins only after
    ///   they have stopped, because the next rebalance gives these jobs to other workers.
    public mutating func advance(_ config: ClusterConfigState, hasReleasedJobs: Bool, now: Instant)
        -> [Effect]
    {
        if now >= sessionEndsAt {
            disconnect()
            revokeAllJobs()
        } else {
            if now >= rejoinAt { (isRejoinNeeded, rejoinAt) = (true, .distantFuture) }
            if let assignment, config.jobsChangedAt > assignment.configOffset {
                isRejoinNeeded = true
            }
            if now >= notBefore {
                sendNextRequest(config, hasReleasedJobs: hasReleasedJobs, now: now)
            }
        }
        defer { effects = [] }
        return effects
    }

    /// Returns the time at which the driver must call `advance` again, unless an event occurs earlier.
    public func nextDeadline(now: Instant) -> Instant {
        min(
            sessionEndsAt, rejoinAt,
            max(notBefore, now + Self.retryBackoff, coordinator == nil ? now : nextHeartbeat))
    }

    private mutating func sendNextRequest(
        _ config: ClusterConfigState, hasReleasedJobs: Bool, now: Instant
    ) {
        guard coordinator != nil else { return findCoordinator() }
        guard !isHeartbeatInFlight else { return }
        switch state {
        case .unjoined, .stable:
            if !isStable, groupProtocol == .eager, !jobs.isEmpty {
                jobs = []
            } else if !isStable, hasReleasedJobs {
                (state, isRejoinNeeded) = (.joining, false)
                nextHeartbeat = now + configuration.heartbeatInterval
                let metadata = WorkerMetadata(
                    url: configuration.url, configOffset: config.offset, jobs: jobs.sorted())
                effects.append(.join(metadata))
            } else if case .stable = state, now >= nextHeartbeat {
                (isHeartbeatInFlight, nextHeartbeat) = (true, now + configuration.heartbeatInterval)
                effects.append(.heartbeat)
            }
        case .joining, .syncing:
            // The coordinator may delay its JoinGroup or SyncGroup response for a long time. Meanwhile, the worker
            // repeats FindCoordinator to detect whether the coordinator has failed.
            guard now >= nextHeartbeat else { return }
            nextHeartbeat = now + configuration.heartbeatInterval
            findCoordinator()
        case .assigning(let members):
            state = .syncing
            effects.append(
                .sync(members.isEmpty ? [] : computeAssignments(members, config, now: now)))
        case .readingConfig: break
        }
    }

    private mutating func computeAssignments(
        _ members: [(id: Identifier, metadata: WorkerMetadata)], _ config: ClusterConfigState,
        now: Instant
    ) -> [MemberAssignment] {
        var template = WorkerAssignment(
            leader: memberID.text, leaderURL: configuration.url, configOffset: config.offset)
        template.hasConfigMismatch = members.contains { $0.metadata.configOffset > config.offset }
        let assignments =
            template.hasConfigMismatch
            ? members.map { _ in template }
            : assignor.assign(
                config.jobs, to: members.map(\.metadata), template: template, now: now)
        return zip(members, assignments).map { MemberAssignment(memberID: $0.id, assignment: $1) }
    }

    private mutating func findCoordinator() {
        if !isLookupInFlight { effects.append(.findCoordinator) }
        isLookupInFlight = true
    }

    /// Extends the session unless it has already expired. A response that was queued while the process was suspended
    /// must not revive an expired session.
    private mutating func renewSession(_ now: Instant) {
        if now < sessionEndsAt { sessionEndsAt = now + configuration.sessionTimeout }
    }

    private mutating func disconnect() {
        (coordinator, isHeartbeatInFlight, nextHeartbeat) = (nil, false, .zero)
        if case .stable = state {} else { state = .unjoined }
        effects.append(.disconnect)
    }

    /// Gives up all connectors and tasks, because the group may have assigned them to other workers.
    private mutating func revokeAllJobs() {
        (jobs, assignment, state) = ([], nil, .unjoined)
        (sessionEndsAt, rejoinAt) = (.distantFuture, .distantFuture)
    }
}
