internal import Bytes
package import Configuration
internal import Controller
package import Model
internal import Ports
package import Replication
internal import ServerCore
internal import Telemetry
internal import Wire
internal import WireMessages

/// The manager of the broker's cluster membership, like Kafka's `BrokerLifecycleManager`. The broker registers, sends
/// heartbeats, is unfenced once it has caught up, and performs a controlled shutdown. Confined to the metadata loop.
///
///     starting ── registered ─▶ recovery ── unfenced ─▶ running ── shutdown ▶ pendingControlledShutdown
///        ▲                         │                        │                       │ may stop
///        └──── registration lost ──┴────────────────────────┘                       ▼ shuttingDown
///
/// Heartbeats are sent at a fixed interval on a dedicated connection, so that slow requests cannot delay them. Each
/// successful heartbeat extends the broker's lease. A broken connection is replaced immediately, because the controller
/// fences the broker after a short grace period.
package final class BrokerLifecycle {
    /// The contents of this broker's BrokerRegistration request.
    package struct Registration {
        package let brokerID: BrokerID
        package let clusterID: String
        package var incarnationID: UUID
        package let endpoints: [Endpoint]
        package let features: [(name: String, levels: ClosedRange<Int16>)]
        package let rack: Identifier?
        /// The log directories, including failed ones whose ID is known. Heartbeats report which have failed.
        package let directories: [DirectoryID]
        /// The broker epoch under which the directories were last used, or `.none` after an unclean shutdown.
        var previousEpoch = BrokerEpoch.none

        package init(
            brokerID: BrokerID, clusterID: String, incarnationID: UUID, endpoints: [Endpoint],
            features: [(name: String, levels: ClosedRange<Int16>)], rack: Identifier?,
            directories: [DirectoryID]
        ) {
            self.brokerID = brokerID
            self.clusterID = clusterID
            self.incarnationID = incarnationID
            self.endpoints = endpoints
            self.features = features
            self.rack = rack
            self.directories = directories
        }
    }

    /// Version 4 is the first that can report a feature whose minimum level is 0.
    static let registrationVersions: ClosedRange<Int16> = 4...4
    /// Version 1 is the first that can report offline directories.
    static let heartbeatVersions: ClosedRange<Int16> = 1...1
    /// The initial backoff after a rejected request. It doubles up to `retryPauseMax`. The values are small because a
    /// newly elected controller becomes active within milliseconds.
    static let retryPause = Duration.milliseconds(2)
    static let retryPauseMax = Duration.milliseconds(50)
    /// The initial backoff after a lost connection. It doubles up to `reconnectPauseMax`, so that four attempts fit in
    /// the controller's grace period. The discovery of a new controller does not depend on these attempts.
    static let reconnectPause = Duration.milliseconds(20)
    static let reconnectPauseMax = Duration.milliseconds(160)
    /// The least timeout of a heartbeat. A timeout closes the connection, which the controller takes as a sign of a
    /// crash, so it must not happen merely because a commit is slow. Failover does not depend on it.
    static let heartbeatTimeoutMin = Duration.seconds(10)

    private var registration: Registration
    private let node: Node
    private let loop: any Loop
    private let channel: ControllerChannel
    package private(set) var epoch = BrokerEpoch.none
    /// Returns the metadata offset that all loops have applied.
    var appliedOffset: () -> Offset = { .none }
    /// Returns the reason why the quorum has no leader, if known.
    var quorumTrouble: () -> String? = { nil }
    /// The log directories that have failed since startup.
    var offlineDirectories: [DirectoryID] = []
    /// Called with the new broker epoch. The callee must persist it and call `registrationNoted` before the broker can
    /// be unfenced.
    var registered: ((BrokerEpoch) -> Void)?
    /// Called when the controller unfences this broker for the first time.
    var unfenced: (() -> Void)?
    /// Called when the controlled shutdown has finished and the process may stop.
    var mayStop: (() -> Void)?
    /// Called with the reason when the broker cannot join the cluster.
    var failed: ((String) -> Void)?

    /// The number of failed attempts since the last successful request.
    private var refusals = 0
    /// The number of connections lost since the last heartbeat response or controller change.
    private var losses = 0
    /// The cause of the last failed registration. A cause is logged only when it differs from the previous one.
    private var refusal: String?
    private var isHeartbeatInFlight = false
    /// True if another heartbeat was requested while one was in flight.
    private var mustRepeat = false
    private var hasServed = false
    /// True if heartbeats request that this broker be fenced, because its storage is stalled.
    private var wantsFence = false
    /// True once the current broker epoch is persisted in the log directories.
    private var isNoted = false
    private var isLeaving = false
    private var isStopped = false
    private var registrationDeadline: Instant?
    private var controllerID: BrokerID?
    private var lease: LeadershipLease {
        didSet { node.lease.set(lease) }
    }

    init(registration: Registration, node: Node) {
        self.registration = registration
        self.node = node
        loop = node.world.metadataLoop
        lease = LeadershipLease(node.configuration.leaseTerms)
        channel = ControllerChannel(
            clientID: "broker-\(registration.brokerID.rawValue)-heartbeat", loop: loop,
            transport: node.world.transport, security: node.securityToControllers)
        channel.disconnected = { [weak self] reason in self?.connectionLost(reason) }
    }

    /// The incarnation ID to register with, unless a previous process crashed during its own registration.
    var incarnationID: UUID { registration.incarnationID }

    /// - Parameters:
    ///   - previousEpoch: The broker epoch under which the directories were last used.
    ///   - incarnationID: The incarnation ID to register with. It must already be persisted in the directories.
    func start(previousEpoch: BrokerEpoch, as incarnationID: UUID) {
        registration.previousEpoch = previousEpoch
        registration.incarnationID = incarnationID
        registrationDeadline = loop.now + node.configuration.registrationTimeout
        register()
        tick()
    }

    func controllerChanged(to id: BrokerID?, _ endpoint: Endpoint?) {
        channel.controllerChanged(to: id, endpoint)
        if id != controllerID { lease.controllerChanged(at: loop.now) }
        controllerID = id
        losses = 0
        // A new controller gives Martlet brokers only half a second to send a heartbeat.
        if id != nil, epoch != .none { heartbeat() }
    }

    // MARK: Registration

    private func register() {
        guard !isStopped else { return }
        var request = BrokerRegistrationRequest()
        request.brokerID = registration.brokerID.rawValue
        request.clusterID = registration.clusterID
        request.incarnationID = registration.incarnationID
        request.listeners = registration.endpoints.map {
            var listener = BrokerRegistrationRequest.Listener()
            listener.name = $0.listener
            listener.host = $0.host
            listener.port = $0.port
            listener.securityProtocol = $0.securityProtocol.rawValue
            return listener
        }
        request.features = registration.features.map {
            var feature = BrokerRegistrationRequest.Feature()
            feature.name = $0.name
            feature.minSupportedVersion = $0.levels.lowerBound
            feature.maxSupportedVersion = $0.levels.upperBound
            return feature
        }
        request.rack = registration.rack
        request.logDirs = registration.directories.map(\.uuid)
        request.previousBrokerEpoch = registration.previousEpoch.rawValue
        channel.send(
            request, versions: Self.registrationVersions, timeout: .seconds(5)
        ) { [weak self] in self?.registrationAnswered($0) }
    }

    private func registrationAnswered(_ result: Result<BrokerRegistrationResponse, PeerError>) {
        guard !isStopped else { return }
        switch result {
        case .success(let response) where response.errorCode == .none:
            refusals = 0
            refusal = nil
            epoch = BrokerEpoch(response.brokerEpoch)
            isNoted = false
            registrationDeadline = nil
            if node.state == .starting { node.state = .recovery }
            node.log.info(
                "brokerRegistered",
                ["broker": registration.brokerID.rawValue, "epoch": epoch.rawValue])
            registered?(epoch)
        case .success(let response):
            registrationRefused(
                response.errorCode.name, isFinal: response.errorCode.isFinalForBroker)
        case .failure(let error):
            registrationRefused("\(error)", isFinal: false)
        }
    }

    private func registrationRefused(_ cause: String, isFinal: Bool) {
        if isFinal {
            failed?("The controller rejected this broker's registration: \(cause)")
            return
        }
        if let registrationDeadline, loop.now >= registrationDeadline {
            failed?(
                "The broker did not register within initial.broker.registration.timeout.ms. "
                    + "Last error: \(quorumTrouble() ?? cause). "
                    + "Check that a majority of the controllers is running and reachable.")
            return
        }
        if cause != refusal { node.log.info("registrationRejected", ["cause": cause]) }
        refusal = cause
        loop.arm(at: loop.now + nextPause()) { [weak self] in self?.register() }
    }

    private func nextPause() -> Duration {
        let pause = Self.retryPause.doubled(refusals, upTo: Self.retryPauseMax)
        refusals += 1
        return pause
    }

    /// Starts heartbeats after `epoch` is persisted in the log directories. Only then may the broker be unfenced and
    /// acknowledge writes.
    func registrationNoted(_ epoch: BrokerEpoch) {
        guard epoch == self.epoch else { return }
        isNoted = true
        heartbeat()
    }

    // MARK: Heartbeats

    private func tick() {
        guard !isStopped else { return }
        loop.arm(at: loop.now + node.configuration.heartbeatInterval) { [weak self] in
            self?.heartbeat()
            self?.tick()
        }
    }

    private func heartbeat() {
        guard epoch != .none, isNoted, !isStopped else { return }
        guard !isHeartbeatInFlight else {
            mustRepeat = true
            return
        }
        isHeartbeatInFlight = true
        mustRepeat = false
        var request = BrokerHeartbeatRequest()
        request.brokerID = registration.brokerID.rawValue
        request.brokerEpoch = epoch.rawValue
        request.currentMetadataOffset = appliedOffset().rawValue
        request.wantShutDown = isLeaving
        request.wantFence = wantsFence
        request.offlineLogDirs = offlineDirectories.filter { $0 != .lost }.map(\.uuid)
        let sentAt = loop.now
        channel.send(
            request, versions: Self.heartbeatVersions,
            timeout: max(node.configuration.brokerSession, Self.heartbeatTimeoutMin)
        ) { [weak self] in self?.heartbeatAnswered($0, sentAt: sentAt) }
    }

    private func heartbeatAnswered(
        _ result: Result<BrokerHeartbeatResponse, PeerError>, sentAt: Instant
    ) {
        isHeartbeatInFlight = false
        guard !isStopped, case .success(let response) = result else { return }
        losses = 0
        switch response.errorCode {
        case .none:
            refusals = 0
            lease.heartbeatTook(loop.now - sentAt, now: loop.now)
            if response.isFenced { lease.lost() } else { lease.heartbeatAnswered(sentAt: sentAt) }
            obey(response)
            if mustRepeat { heartbeat() }
        case .staleBrokerEpoch, .brokerIdNotRegistered:
            node.log.warn("registrationLost", ["cause": response.errorCode])
            lease.lost()
            epoch = .none
            register()
        default:
            if response.errorCode == .notController { lease.controllerChanged(at: loop.now) }
            // Retry before the next interval. Once the controller is active, it soon fences brokers without a
            // heartbeat.
            loop.arm(at: loop.now + nextPause()) { [weak self] in self?.heartbeat() }
            node.log.write(
                .info, "heartbeatRejected", peer: "controller", ["cause": response.errorCode])
        }
    }

    private func obey(_ response: BrokerHeartbeatResponse) {
        if response.shouldShutDown, isLeaving {
            node.state = .shuttingDown
            mayStop?()
            return
        }
        if !response.isFenced, node.state == .recovery {
            node.state = .running
            if !hasServed { unfenced?() }
            hasServed = true
        } else if response.isFenced, node.state == .running {
            node.log.warn("brokerFenced", ["epoch": epoch.rawValue])
            node.state = .recovery
        }
    }

    /// Reconnects quickly and sends a heartbeat, because the controller's grace period is short.
    private func connectionLost(_ reason: CloseReason) {
        isHeartbeatInFlight = false
        lease.connectionLost(at: loop.now)
        if case .failed(let error) = reason, error.kind == .refused { lease.controllerGone() }
        guard !isStopped else { return }
        let pause = Self.reconnectPause.doubled(losses, upTo: Self.reconnectPauseMax)
        losses += 1
        loop.arm(at: loop.now + pause) { [weak self] in self?.heartbeat() }
    }

    /// Reports a failed log directory, so that the controller moves the leadership of its partitions.
    func directoryFailed(_ id: DirectoryID) {
        guard !offlineDirectories.contains(id) else { return }
        offlineDirectories.append(id)
        heartbeat()
    }

    /// Requests to be fenced while the storage is stalled, and to be unfenced afterwards.
    ///
    /// Fencing helps only if another broker can take over and the controller can commit the change. Otherwise it would
    /// take effect after the stall, and prolong the outage.
    func storageChecked(isStalled: Bool, hasActivePeer: @autoclosure () -> Bool) {
        let wanted =
            isStalled
            && (wantsFence || node.state == .recovery
                || (node.lease.isRenewing(at: loop.now) && hasActivePeer()))
        guard wanted != wantsFence else { return }
        wantsFence = wanted
        heartbeat()
    }

    /// Handles progress in metadata replay. Sends a heartbeat if the controller may be waiting for the new offset.
    func appliedMore() {
        if epoch != .none, appliedOffset().rawValue >= epoch.rawValue { node.isOpen = true }
        guard node.state == .recovery || isLeaving else { return }
        heartbeat()
    }

    // MARK: Shutdown

    /// Begins a controlled shutdown: leaderships move first, then `mayStop` is called.
    func leave() {
        isLeaving = true
        guard epoch != .none, node.state == .running || node.state == .recovery else {
            mayStop?()
            return
        }
        node.state = .pendingControlledShutdown
        heartbeat()
    }

    func stop() {
        isStopped = true
        channel.disconnected = nil
        channel.close()
    }
}

extension NodeConfiguration {
    /// True if a deposed controller writes a no-op record before its configured check-quorum timeout expires.
    package var hasFrequentNoOps: Bool {
        noOpInterval > .zero && noOpInterval <= quorumFetchTimeout * 3 / 2
    }

    /// The timing parameters of this broker's lease.
    package var leaseTerms: LeadershipLease.Terms {
        // Without no-op records, only the check-quorum timeout reveals to a controller that it was deposed.
        let check = quorumFetchTimeout * 3 / 2
        return LeadershipLease.Terms(
            longest: min(brokerSession, ControllerSettings.leaseMax),
            quorumFetchTimeout: quorumFetchTimeout,
            idleMax: noOpInterval > .zero ? min(noOpInterval, check) : check,
            heartbeatInterval: heartbeatInterval,
            connectionGrace: ControllerSettings.connectionGrace,
            activationGrace: ControllerSettings.activationGrace)
    }
}

extension ErrorCode {
    /// True for registration errors that are not retriable.
    fileprivate var isFinalForBroker: Bool {
        self == .inconsistentClusterId || self == .invalidRegistration
            || self == .unsupportedVersion || self == .invalidRequest
    }
}
