package import Model

/// A node's attempt to open and authenticate a new connection to another node, made because a tool has requested the
/// node's health data (docs/design/health.md).
package struct LinkProbe: Hashable, Sendable {
    package enum Outcome: Hashable, Sendable {
        case connected
        case failed(cause: String)
        /// The probe has not started, is still in flight, or has timed out.
        case unfinished

        /// Creates the outcome of a probe that has ended with the error `cause`.
        package init(failure cause: String) {
            self = FailureEvidence(cause) == .timeout ? .unfinished : .failed(cause: cause)
        }
    }

    package struct Target: Hashable, Sendable {
        package let id: BrokerID
        package let listener: UnreachablePeer.Listener
        package let address: String

        package init(id: BrokerID, listener: UnreachablePeer.Listener, address: String) {
            (self.id, self.listener, self.address) = (id, listener, address)
        }
    }

    /// The shortest time between two probes of one target. It limits the handshakes that a client can cause.
    fileprivate static let intervalMin = Duration.milliseconds(200)

    package let target: Target
    package let outcome: Outcome

    /// Returns the maximum age of the probes in the response to a request for health data, or nil if the request needs
    /// no probes. The result is at least `intervalMin`, so that a probe that is too recent to be repeated counts.
    ///
    /// - Parameter requestedMs: The time since the tool began its inspection, or a negative number for no probes.
    package static func ageMax(requestedMs: Int32) -> Duration? {
        requestedMs < 0 ? nil : max(.milliseconds(requestedMs), intervalMin)
    }
}

/// The link probes of one node. Concurrent inspections share the probes, so at most one probe for each target is in
/// flight.
package struct LinkProbeTable: Sendable {
    private struct Entry {
        let target: LinkProbe.Target
        var inFlightSince: Instant?
        var latest: (start: Instant, outcome: LinkProbe.Outcome)?

        func outcome(since cutoff: Instant) -> LinkProbe.Outcome {
            latest.flatMap { $0.start >= cutoff ? $0.outcome : nil } ?? .unfinished
        }
    }

    private var entries: [Entry] = []
    private var startedAt: Instant?

    package init() {}

    /// Replaces the targets, and returns the targets to probe now. The result omits a target whose probe is in flight
    /// or began within `LinkProbe.intervalMin`, and a target that a probe has reached since `cutoff`.
    package mutating func start(
        _ targets: [LinkProbe.Target], since cutoff: Instant, at now: Instant
    ) -> [LinkProbe.Target] {
        let known = Dictionary(entries.map { ($0.target, $0) }) { $1 }
        entries = targets.map { known[$0] ?? Entry(target: $0) }
        startedAt = now
        let due = entries.indices.filter { index in
            let entry = entries[index]
            let isRecent = entry.latest.map { now - $0.start < LinkProbe.intervalMin } == true
            return entry.inFlightSince == nil && !isRecent
                && entry.outcome(since: cutoff) != .connected
        }
        for index in due { entries[index].inFlightSince = now }
        return due.map { targets[$0] }
    }

    /// Records the outcome of the probe that began at `start`.
    package mutating func probeEnded(
        _ target: LinkProbe.Target, startedAt start: Instant, _ outcome: LinkProbe.Outcome
    ) {
        let index = entries.firstIndex { $0.target == target && $0.inFlightSince == start }
        guard let index else { return }
        entries[index] = Entry(target: target, inFlightSince: nil, latest: (start, outcome))
    }

    /// Returns true if the probes for a request that arrived at `arrival` have started and ended.
    package func hasFinished(requestAt arrival: Instant) -> Bool {
        startedAt.map { $0 >= arrival } == true && entries.allSatisfy { $0.inFlightSince == nil }
    }

    /// Returns a result for each target. A probe that began before `cutoff` counts as unfinished.
    package func probes(since cutoff: Instant) -> [LinkProbe] {
        entries.map { LinkProbe(target: $0.target, outcome: $0.outcome(since: cutoff)) }
    }
}
