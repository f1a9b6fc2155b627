public import Model

/// A state machine that detects when a partition leader is isolated from the rest of the cluster. An isolated leader
/// receives no metadata, so it cannot learn that the controller has elected another leader.
///
/// The detector requires two signs:
/// - The broker's lease has expired. The lease is the period after a successful heartbeat in which the broker can
///   assume that it is still the leader. This sign alone is not enough, because the controllers may be slow or down
///   while replication still works.
/// - Since the lease expired, a follower has sent no Fetch request for `timeout`. The detector reports each such
///   follower.
///
/// A follower with a slow disk also fetches late, which can cause a false alarm. Such a false alarm doubles the
/// timeout, up to a limit, so that a slow cluster still makes progress. See `docs/design/replication.md`.
public struct LeaderIsolationDetector: Sendable {
    /// The followers that have stopped fetching, or may have. `isEmpty` is true while the broker has a lease.
    public struct Status: Equatable, Sendable {
        /// Followers that stopped fetching without closing their connections. They may be fetching from a new leader.
        public var unreachable: Set<BrokerID> = []
        /// Followers that closed their connections, which happens when a process exits.
        public var disconnected: Set<BrokerID> = []
        /// Followers that have not fetched since they closed a connection. Such a follower may have exited, or may
        /// have closed only a stale connection. Its next Fetch request shows that it is still running.
        public var awaitingFetch: Set<BrokerID> = []

        /// Creates the status of a leader whose followers all fetch.
        public init() {}

        /// True if no follower has stopped fetching.
        public var isEmpty: Bool { unreachable.isEmpty && disconnected.isEmpty }
    }

    /// How long the broker must hold its leadership lease without interruption before the isolation timeout is reset to
    /// its initial value.
    public static let backoffReset = Duration.seconds(60)
    /// A follower counts as disconnected, rather than unreachable, if it closed a connection no earlier than this long
    /// before it stopped fetching, and has not fetched since.
    static let disconnectWindow = Duration.seconds(5)

    /// The followers that had stopped fetching at the last call of `evaluate`.
    public private(set) var status = Status()
    /// How long a follower may send no Fetch before it is reported as stopped, including any backoff.
    public private(set) var timeout: Duration
    private let initialTimeout: Duration
    private let timeoutMax: Duration
    private var leaseHeldSince: Instant?
    private var leaseMissingSince: Instant?
    private var lastFetch: [BrokerID: Instant] = [:]
    private var lastDisconnect: [BrokerID: Instant] = [:]

    /// Creates a detector whose timeout starts at `timeout` and backs off to `timeoutMax`.
    public init(timeout: Duration, timeoutMax: Duration) {
        self.timeout = timeout
        initialTimeout = timeout
        self.timeoutMax = max(timeout, timeoutMax)
    }

    /// Tracks the arrival of a follower's Fetch request. The caller may skip this call while the broker holds its
    /// leadership lease, unless the follower is in `Status.awaitingFetch`.
    public mutating func followerFetched(_ follower: BrokerID, now: Instant) {
        lastFetch[follower] = now
        lastDisconnect[follower] = nil
    }

    /// Records that a follower closed or reset a replication connection.
    public mutating func followerDisconnected(_ follower: BrokerID, now: Instant) {
        lastDisconnect[follower] = now
    }

    /// Determines which followers have stopped fetching, and updates `status`. Call this method periodically.
    ///
    /// - Parameter successors: returns the brokers that could take over a partition that this broker leads. It is not
    ///   called while the broker is healthy and the timeout has its initial value.
    public mutating func evaluate(hasLease: Bool, now: Instant, successors: () -> Set<BrokerID>) {
        leaseHeldSince = hasLease ? leaseHeldSince ?? now : nil
        leaseMissingSince = hasLease ? nil : leaseMissingSince ?? now
        if let leaseHeldSince, now - leaseHeldSince >= Self.backoffReset {
            timeout = initialTimeout
        }
        status.awaitingFetch = Set(lastDisconnect.keys)
        // After a network partition, the isolation can end before the metadata names the new leaders. The alarm then
        // seems false and raises the timeout. Keep checking whether this broker was replaced, which resets the timeout.
        guard !hasLease || !status.isEmpty || timeout > initialTimeout else { return }
        let candidates = successors()
        var next = Status()
        next.awaitingFetch = status.awaitingFetch
        if let leaseMissingSince {
            for follower in candidates {
                let silentSince = max(leaseMissingSince, lastFetch[follower] ?? .zero)
                guard now - silentSince >= timeout else { continue }
                if let closed = lastDisconnect[follower],
                    closed + Self.disconnectWindow >= silentSince
                {
                    next.disconnected.insert(follower)
                } else {
                    next.unreachable.insert(follower)
                }
            }
        }
        let recovered = status.unreachable.subtracting(next.unreachable)
            .subtracting(next.disconnected)
        if candidates.isEmpty {
            // The broker was replaced as leader, so the alarm was correct.
            timeout = initialTimeout
        } else if !recovered.isDisjoint(with: candidates) {
            timeout = min(timeout * 2, timeoutMax)
        }
        status = next
    }
}
