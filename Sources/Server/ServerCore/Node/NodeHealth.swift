package import Health
public import Model
internal import Ports
internal import Synchronization
internal import Telemetry

/// The health state of a node. The `/ready` and `/live` endpoints use this state, together with the broker's lifecycle
/// state, to compute their responses. The node's health checks also read their input from here.
///
/// This class can be used from any thread.
public final class NodeHealth: Sendable {
    /// How long an event loop may be blocked before the node is not ready.
    static let readyLoopDelayMax = Duration.seconds(10)
    /// How long an event loop may be blocked before the node is not live. It exceeds a typical storage failover,
    /// which a restart would only prolong.
    static let liveLoopDelayMax = Duration.seconds(300)

    /// The conditions that the broker derives from its heartbeat responses.
    public struct HeartbeatState: Sendable {
        /// True if the controller has reported that the other brokers cannot connect to this broker.
        public var isUnreachable = false
        /// The time at which the broker sent its last successful heartbeat.
        public var lastHeartbeat: Instant?
        /// The latest time at which the broker's metadata was known to be current.
        public var metadataCurrentAsOf: Instant?

        public init() {}
    }

    /// How far the metadata may lag behind the controller's, while heartbeats succeed, before the node is not ready.
    static let readyMetadataLagMax = Duration.seconds(30)

    private struct State {
        var heartbeat = HeartbeatState()
        var isQuorumUnavailable = false
        var stalledDirectories: [String] = []
        var startedAt: Instant?
        var metadataLoopRan: Instant?
        var quorumLoopRan: Instant?
        var dataLoopsRan: [Instant?]
        var unusableLogs: [Int: [String]] = [:]
        var ownAddressFailure: String?
        var hasServedClient = false
        var scrapedAt: Instant?
        var unreachablePeers: [UnreachablePeer.Listener: [UnreachablePeer]] = [:]
        /// The time at which the node first noticed that one of its event loops is blocked, and whether the node has
        /// logged this problem. The value is nil if the latest check found no blocked event loop.
        var blockage: (since: Instant, isLogged: Bool)?
    }

    private struct DiskUsage {
        var (bytes, inodes) = (CapacityHistory(), CapacityHistory())
        var isBeingMeasured = false
    }

    /// The maximum number of unusable logs that `servingProblem` names.
    private static let unusableLogExamplesMax = 3

    /// The delay between detecting a blocked event loop and logging it. The node logs nothing if the loop resumes
    /// within this time.
    private static let blockageConfirmation = Duration.seconds(2)

    private let metadataDirectory: String
    private let state: Mutex<State>
    private let disks = Mutex<[String: DiskUsage]>([:])
    private let requestFailures = Mutex(RequestFailureTracker())
    private let sustainedFailures = Mutex(SustainedFailureTracker())
    private let openTransactions = Mutex(HangingTransactionDetector())
    private let linkProbes = Mutex(LinkProbeTable())

    init(dataLoopCount: Int, metadataDirectory: String) {
        self.metadataDirectory = metadataDirectory
        state = Mutex(State(dataLoopsRan: Array(repeating: nil, count: dataLoopCount)))
    }

    /// The paths of the directories with an overdue sync.
    public var stalledDirectories: [String] {
        get { state.withLock { $0.stalledDirectories } }
        set { state.withLock { $0.stalledDirectories = newValue } }
    }

    /// The latest conditions from the broker's heartbeat responses.
    public var heartbeatState: HeartbeatState {
        get { state.withLock { $0.heartbeat } }
        set { state.withLock { $0.heartbeat = newValue } }
    }

    /// True if this node is only a controller, and has had no working quorum leader for several seconds.
    public var isQuorumUnavailable: Bool {
        get { state.withLock { $0.isQuorumUnavailable } }
        set { state.withLock { $0.isQuorumUnavailable = newValue } }
    }

    /// Records the partitions that a data loop should lead but has no usable log for. Each description has the
    /// partition's name and the cause. These partitions do not affect `/ready`, because the node serves all others.
    public func setUnusableLogs(_ descriptions: [String], ofLoop index: Int) {
        state.withLock { $0.unusableLogs[index] = descriptions }
    }

    /// The descriptions of the unusable logs of all data loops, sorted by partition name.
    var unusableLogs: [String] { state.withLock { $0.unusableLogs.values.flatMap { $0 } }.sorted() }

    /// Records that the metadata loop is responsive. The loop calls this method when it starts, and every second after
    /// that.
    public func metadataLoopRan(at now: Instant) {
        state.withLock { state in
            state.startedAt = state.startedAt ?? now
            state.metadataLoopRan = now
        }
    }

    /// Records that the quorum loop is responsive. The loop calls this method when it starts, and every second after
    /// that.
    public func quorumLoopRan(at now: Instant) {
        state.withLock { $0.quorumLoopRan = now }
    }

    /// Records that a data loop is responsive. Each data loop calls this method when it starts, and then once a second.
    public func dataLoopRan(_ index: Int, at now: Instant) {
        state.withLock { $0.dataLoopsRan[index] = now }
    }

    /// Returns why the node cannot serve at the moment, or nil.
    public func readinessProblem(at now: Instant) -> String? { stall(at: now) ?? clusterProblem }

    /// Returns a description of the stalled disk or the blocked event loop that keeps the node from working, or nil if
    /// there is none.
    package func stall(at now: Instant) -> String? {
        guard let path = stalledDirectories.first else {
            return blockedLoop(longerThan: Self.readyLoopDelayMax, at: now)
        }
        return "the disk of \(path) is stalled: a sync exceeds log.flush.stall.ms"
    }

    /// Returns a message for the server log if one of the node's event loops is blocked, and nil otherwise. While the
    /// blockage lasts, only one call returns the message, so that the blockage is logged only once.
    ///
    /// A blocked event loop cannot report its own blockage. So every event loop that serves clients calls this method
    /// once a second.
    package func unloggedBlockedLoop(at now: Instant) -> String? {
        let description = blockedLoop(longerThan: Self.readyLoopDelayMax, at: now)
        return state.withLock { state in
            let blockage = state.blockage ?? (since: now, isLogged: false)
            // Log a blocked event loop only if it stays blocked for a while. After a pause of the whole process, every
            // event loop appears blocked until it has run again.
            let isDue = !blockage.isLogged && now - blockage.since >= Self.blockageConfirmation
            state.blockage = description.map { _ in (blockage.since, blockage.isLogged || isDue) }
            return isDue ? description : nil
        }
    }

    /// Returns why the node cannot serve all or some of its partitions at the moment, or nil.
    package func servingProblem(at now: Instant) -> String? {
        if let problem = readinessProblem(at: now) { return problem }
        let unusable = unusableLogs
        guard !unusable.isEmpty else { return nil }
        return "it has no usable log for \(unusable.count) of the partitions that it leads: "
            + unusable.prefix(Self.unusableLogExamplesMax).joined(separator: "; ")
    }

    /// Returns why the node needs a restart, or nil.
    public func livenessProblem(at now: Instant) -> String? {
        blockedLoop(longerThan: Self.liveLoopDelayMax, at: now)
    }

    private var clusterProblem: String? {
        if isQuorumUnavailable { return "the metadata quorum has no leader" }
        let heartbeat = heartbeatState
        if heartbeat.isUnreachable {
            return
                "the other brokers cannot connect to this broker: check advertised.listeners and the firewall"
        }
        guard let sentAt = heartbeat.lastHeartbeat, let currentAsOf = heartbeat.metadataCurrentAsOf,
            sentAt - currentAsOf > Self.readyMetadataLagMax
        else { return nil }
        return
            "the metadata is \((sentAt - currentAsOf).components.seconds) s behind the controller's"
    }

    private func blockedLoop(longerThan limit: Duration, at now: Instant) -> String? {
        let (metadataDelay, dataDelay) = state.withLock { state in
            var oldest = now
            for case let run? in state.dataLoopsRan where run < oldest { oldest = run }
            // Check both event loops that handle metadata. The metadata loop replays the metadata log, and the quorum
            // loop runs Raft and appends to that log. A frozen disk may block the quorum loop while the metadata loop
            // keeps running.
            let metadataRun = min(state.metadataLoopRan ?? now, state.quorumLoopRan ?? now)
            return (now - metadataRun, now - oldest)
        }
        guard max(metadataDelay, dataDelay) > limit else { return nil }
        // The message mentions the disk, because a stalled disk is the likely cause. The event loops write to log files
        // directly, so a frozen file system can block a loop even if the node has not detected a stalled fsync.
        return metadataDelay > limit
            ? "the event loop that writes to \(metadataDirectory) has been blocked for "
                + "\(metadataDelay.components.seconds) s, usually because that disk is stalled"
            : "an event loop that writes to the log directories has been blocked for \(dataDelay.components.seconds) s"
    }
}

// MARK: - Health data

extension NodeHealth {
    /// Returns the node's uptime, measured from the start of the metadata loop.
    package func uptime(at now: Instant) -> Duration {
        state.withLock { max(now - ($0.startedAt ?? now), .zero) }
    }

    /// The time of the latest request for the node's metrics.
    package var scrapedAt: Instant? {
        get { state.withLock { $0.scrapedAt } }
        set { state.withLock { $0.scrapedAt = newValue } }
    }

    /// The other nodes to which this node has repeatedly failed to connect.
    package var unreachablePeers: [UnreachablePeer] {
        state.withLock { state in
            UnreachablePeer.Listener.allCases.flatMap { state.unreachablePeers[$0] ?? [] }
        }
    }

    /// Replaces the list of the nodes that this node cannot connect to on one kind of listener.
    package func setUnreachablePeers(
        _ peers: [UnreachablePeer], at listener: UnreachablePeer.Listener
    ) {
        state.withLock { $0.unreachablePeers[listener] = peers }
    }

    /// Gives `body` exclusive access to the node's link probes.
    package func withLinkProbes<Result: Sendable>(_ body: (inout LinkProbeTable) -> Result)
        -> Result
    {
        linkProbes.withLock { body(&$0) }
    }

    /// Clears the client throttling that was recorded for the health checks, because the quotas have changed.
    package func quotasChanged() { requestFailures.withLock { $0.quotasChanged() } }

    /// True if the broker has received a request that clients send only to an advertised address, such as Produce or
    /// Fetch. Such a request proves that the address is reachable.
    package var hasServedClient: Bool { state.withLock { $0.hasServedClient } }

    /// Records that a client has reached this broker's advertised address. Call this method for requests that clients
    /// send only to such an address, such as Produce or Fetch.
    package func recordClient(_ clientID: Identifier?) {
        guard clientID != NodeHealthData.localConsoleClientID else { return }
        state.withLock { $0.hasServedClient = true }
    }

    /// Clears the flag which records that a client has reached this broker. Call this method when the broker's
    /// advertised address changes, because the flag applies only to the old address.
    package func forgetClients() { state.withLock { $0.hasServedClient = false } }

    /// Records the result of this broker's attempt to connect to its own advertised address.
    ///
    /// - Parameter failure: The reason why the attempt failed, or nil to clear the recorded failure.
    package func recordOwnAddressProbe(failure: String?) {
        state.withLock { $0.ownAddressFailure = failure }
    }

    /// The reason why this broker's advertised address appears to be wrong, or nil.
    ///
    /// The evidence is that this broker or the other brokers cannot connect to the address. However, the address may
    /// still work for clients, for example if the brokers run in containers and the clients run on the host. The value
    /// is therefore always nil once a client has reached this broker.
    package var advertisedAddressFailure: String? {
        state.withLock { state in
            guard !state.hasServedClient else { return nil }
            return state.heartbeat.isUnreachable
                ? "the other brokers cannot connect to it" : state.ownAddressFailure
        }
    }

    /// Gives `body` exclusive access to the `RequestFailureTracker`, which tracks repeated request failures for each
    /// partition and coordinator.
    package func withRequestFailures<Result: Sendable>(
        _ body: (inout RequestFailureTracker) -> Result
    ) -> Result {
        requestFailures.withLock { body(&$0) }
    }

    /// Gives `body` exclusive access to the `SustainedFailureTracker`, which tracks failures of listeners, APIs and
    /// background tasks. `body` must not log, because logging a failure takes the same lock.
    package func withSustainedFailures<Result: Sendable>(
        _ body: (inout SustainedFailureTracker) -> Result
    ) -> Result {
        sustainedFailures.withLock { body(&$0) }
    }

    /// Subscribes to the warnings and errors that the node logs. If a logged event describes a failure, the
    /// subscription passes that failure to the health checks. The server log and the health checks therefore cannot
    /// disagree.
    func observeFailures(in logging: Logging, clockOf loop: any EventLoop) {
        logging.observeFailures { [weak self, weak loop] level, event, readFields in
            guard let self, let loop,
                let failure = FailureEvents.failure(
                    of: event, isError: level == .error, readFields: readFields)
            else { return }
            withSustainedFailures { $0.record(failure, at: loop.clock) }
        }
    }

    /// Gives `body` exclusive access to the detector of hanging transactions.
    package func withOpenTransactions<Result: Sendable>(
        _ body: (inout HangingTransactionDetector) -> Result
    ) -> Result {
        openTransactions.withLock { body(&$0) }
    }

    /// Records that a measurement of a directory's disk usage has started. Returns false if another measurement is
    /// already in progress.
    package func beginMeasurement(of path: String) -> Bool {
        disks.withLock { disks in
            defer { disks[path, default: DiskUsage()].isBeingMeasured = true }
            return disks[path]?.isBeingMeasured != true
        }
    }

    /// Records the measured disk usage of a directory. `bytes` or `inodes` is nil if that value could not be measured.
    package func endMeasurement(
        of path: String, bytes: (total: Int64, free: Int64)?, inodes: (total: Int64, free: Int64)?,
        at now: Instant
    ) {
        disks.withLock { disks in
            var usage = disks.removeValue(forKey: path) ?? DiskUsage()
            usage.isBeingMeasured = false
            if let bytes { usage.bytes.record(total: bytes.total, free: bytes.free, at: now) }
            if let inodes { usage.inodes.record(total: inodes.total, free: inodes.free, at: now) }
            disks[path] = usage
        }
    }

    /// Returns the latest measured disk usage of a directory. This method does not check the directory's state, and
    /// always reports `online`. If the directory is in another state, the caller must set that state in the result.
    package func directory(at path: String, now: Instant) -> DirectoryHealthData {
        let usage = disks.withLock { $0[path] }
        return DirectoryHealthData(
            path: path, state: .online, bytes: usage?.bytes.capacity(at: now),
            inodes: usage?.inodes.capacity(at: now))
    }
}
