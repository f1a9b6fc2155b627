internal import Controller
internal import Model

/// A state machine that decides when a node probes each of its peers, and whether a peer is reachable.
///
/// The owner of the state machine must call `tick` once per `tickInterval`. The state machine measures time by counting
/// these calls. No calls happen while this process is paused, so a pause does not make the peers appear unreachable.
struct PeerProbeSchedule {
    /// The identity of a probed broker or voter. A broker's identity includes its broker epoch, so its probe results
    /// are discarded when it registers again. A voter has no epoch.
    struct Peer: Hashable {
        let id: BrokerID
        let epoch: BrokerEpoch
    }

    private struct State {
        /// The number of ticks since the first probe that has not succeeded, or nil after a successful probe.
        var failingTicks: Int?
        /// The number of timer ticks spent waiting for a response after the peer had accepted the probe's connection.
        /// Such a peer is probably overloaded rather than unreachable. The timeout check therefore subtracts these
        /// ticks from `failingTicks`.
        var waitingTicks = 0
        /// The number of ticks since the last probe started.
        var ticksSinceProbe = PeerProbeSchedule.ticksBetweenProbes
        var isProbeInFlight = false
        /// The number of consecutive successful probes that an unreachable peer still needs to count as reachable.
        var successesNeeded = 0
    }

    static let tickInterval = Duration.seconds(1)
    /// The number of peers that a broker probes. The limit keeps the cost per broker constant in a large cluster.
    static let peersMax = 4
    /// The number of ticks between the probes of a reachable peer. A failed probe is repeated at the next tick.
    static let ticksBetweenProbes = 3
    /// The number of consecutive successful probes after which an unreachable peer counts as reachable again.
    static let successesForRecovery = 3

    private let timeoutTicks: Int
    private var states: [Peer: State] = [:]

    /// - Parameter timeout: How long the probes of a peer must fail before the peer is unreachable.
    init(timeout: Duration) {
        // When a broker loses all its connections, it must have noticed that for every peer before it reports the first
        // peer as unreachable. The timeout is therefore longer than the interval between probes.
        timeoutTicks = max(
            Int((timeout / Self.tickInterval).rounded(.up)), Self.ticksBetweenProbes + 1)
    }

    /// The timeout of one probe.
    var probeTimeout: Duration { Self.tickInterval * timeoutTicks }

    /// Returns the peers that `broker` probes: the brokers that follow it in the cyclic order of broker IDs.
    static func peers(of broker: BrokerID, among brokers: [Peer]) -> [Peer] {
        let sorted = brokers.sorted { $0.id < $1.id }
        let ring = sorted.filter { $0.id > broker } + sorted.filter { $0.id < broker }
        return Array(ring.prefix(peersMax))
    }

    /// Advances the time by one tick, and returns the peers to probe now.
    ///
    /// - Parameter waiting: The peers that have accepted a probe's connection, but have not responded yet. For these
    ///   peers, the tick does not count toward the timeout after which a peer is considered unreachable. Such a peer is
    ///   probably just overloaded, and moving its partition leaderships would add to its load.
    mutating func tick(peers: [Peer], waiting: Set<Peer> = []) -> [Peer] {
        states = states.filter { peers.contains($0.key) }
        return peers.filter { peer in
            var state = states[peer] ?? State()
            defer { states[peer] = state }
            state.ticksSinceProbe += 1
            state.failingTicks = state.failingTicks.map { $0 + 1 }
            if state.failingTicks != nil, waiting.contains(peer) { state.waitingTicks += 1 }
            if (state.failingTicks ?? 0) - state.waitingTicks >= timeoutTicks {
                state.successesNeeded = Self.successesForRecovery
            }
            let isDue =
                state.failingTicks != nil || state.ticksSinceProbe >= Self.ticksBetweenProbes
            guard isDue, !state.isProbeInFlight else { return false }
            state.isProbeInFlight = true
            state.ticksSinceProbe = 0
            state.failingTicks = state.failingTicks ?? 0
            return true
        }
    }

    /// Records the result of a probe.
    mutating func probeEnded(_ peer: Peer, hasSucceeded: Bool) {
        guard var state = states[peer] else { return }
        state.isProbeInFlight = false
        if hasSucceeded {
            (state.failingTicks, state.waitingTicks) = (nil, 0)
            state.successesNeeded = max(state.successesNeeded - 1, 0)
        } else if state.successesNeeded > 0 {
            state.successesNeeded = Self.successesForRecovery
        }
        states[peer] = state
    }

    /// The peers whose probes have been failing for at least `timeoutTicks`, sorted by ID.
    ///
    /// A single successful probe removes a peer from this list. The `results` property is stricter: it reports an
    /// unreachable peer as reachable again only after `successesForRecovery` successful probes in a row.
    var failingPeers: [BrokerID] {
        states.filter { $1.failingTicks ?? 0 >= timeoutTicks }.map(\.key.id).sorted()
    }

    /// The current result for each peer.
    var results: [BrokerID: PeerReachability] {
        var results: [BrokerID: PeerReachability] = [:]
        for (peer, state) in states {
            results[peer.id] =
                state.successesNeeded > 0
                ? .unreachable : state.failingTicks ?? 0 > 0 ? .undecided : .reachable
        }
        return results
    }
}
