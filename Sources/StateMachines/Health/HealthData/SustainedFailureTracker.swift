package import Model

/// A series of failures that is frequent enough, and has lasted long enough, for the health checks to report it. All
/// failures in the series belong to the same listener, API, partition or background task.
package struct SustainedFailure: Hashable, Sendable {
    package let scope: Failure.Scope
    package let name: String
    package let duration: Duration
    /// The cause and the remedy of the latest failure.
    package let cause: String
    package var remedy: String?
    /// True if the node has evidence that the failures stop all applications, and not only a misconfigured client.
    package var isOutage = false
}

/// Decides which of a node's failures have lasted long enough to be reported (decision 0518).
///
/// The tracker groups repeated failures into *streaks*. All failures of a streak have two things in common:
///
/// - What has failed, such as one listener or one API.
/// - Who is probably at fault: the node, the client, or unknown (`Failure.Origin`).
///
/// If the client is at fault or the origin is unknown, the tracker reports a streak only if a large enough share of the
/// attempts, such as connections or requests, has failed. If the node is at fault, the share does not matter.
package struct SustainedFailureTracker: Sendable {
    /// How long a repeated failure must persist before the tracker reports it. The failure must also have occurred in
    /// at least `countMin` bursts. This duration is longer than a normal failover, so that a failover is not reported.
    ///
    /// Some failures that the node itself has caused are reported immediately instead (see `isSustained`).
    static let durationMin = Duration.seconds(10)
    static let countMin = 3
    /// The failures within this time after a first failure form one burst. One failover causes many failures at once,
    /// so counting single failures would make two failovers look like a lasting failure.
    static let burstLength = Duration.seconds(4)
    /// A listener, an API or a partition counts as failing almost completely if at least this share of the attempts
    /// fails.
    static let totalShare = 0.9
    /// The number of distinct client hosts that must have the same failure before the failure counts as widespread. The
    /// tracker can report a widespread failure even if the listener still serves other clients.
    static let hostsMin = 3
    /// How long a listener counts as serving clients after its latest Produce or Fetch request.
    static let servingTime = Duration.seconds(10)
    /// The maximum number of ongoing series of repeated failures (`Streak`) that the tracker stores for each
    /// `Failure.Scope`. At this limit, the tracker ignores a failure that would start a new series.
    static let streaksMax = 100
    /// The maximum length of a failure's cause, in characters. The limit is needed because a cause can contain text
    /// that a client has sent.
    static let causeLengthMax = 400
    /// The log event for invalid configs of resources other than brokers.
    private static let resourceConfigsEvent = "storedConfigsInvalid"

    fileprivate struct Key: Hashable {
        let name: String
        let origin: Failure.Origin
    }

    fileprivate struct Streak {
        var failure: Failure
        var start: Instant
        var latest: Instant
        /// The number of bursts, and the start of the latest burst.
        var count = 0
        var burstStart = Instant.zero
        var hosts: Set<String> = []
        var share: RecentShare
        /// The number of failed requests since the last call of `recordRequests(_:of:at:)`. That method receives the
        /// total number of requests, and subtracts this value to get the number of successful requests.
        var uncountedRequests = 0
    }

    private var streaks: [Failure.Scope: [Key: Streak]] = [:]
    /// The latest time at which each listener has served a producer or a consumer.
    private var servedAt: [String: Instant] = [:]

    package init() {}

    package mutating func record(_ failure: Failure, at now: Instant) {
        let (scope, key) = (failure.scope, Key(name: failure.name, origin: failure.origin))
        let known = streaks[scope]?[key]
        if known == nil, streaks[scope, default: [:]].count >= Self.streaksMax {
            streaks[scope] = streaks[scope]?.filter { $1.isCurrent(at: now) }
            guard streaks[scope, default: [:]].count < Self.streaksMax else { return }
        }
        let current = known.flatMap {
            $0.isCurrent(at: now) && $0.failure.logEnd == failure.logEnd ? $0 : nil
        }
        var streak =
            current ?? Streak(failure: failure, start: now, latest: now, share: .init(at: now))
        if !streak.hasRequiredShare { (streak.start, streak.count, streak.hosts) = (now, 0, []) }
        streak.share.add(failures: 1, successes: 0, at: now)
        if scope == .api { streak.uncountedRequests += 1 }
        (streak.failure, streak.latest) = (failure, max(streak.latest, now))
        if streak.count == 0 || now - streak.burstStart >= Self.burstLength {
            (streak.count, streak.burstStart) = (streak.count + 1, now)
        }
        if let host = failure.host, streak.hosts.count < Self.hostsMin { streak.hosts.insert(host) }
        streaks[scope, default: [:]][key] = streak
    }

    /// Records connections that have completed their handshake and their login, and have sent a request.
    package mutating func recordConnections(_ count: Int, to listener: String, at now: Instant) {
        addAttempts(count, .listener, listener, at: now)
    }

    /// Records the completed requests of clients, whether or not these requests have failed.
    package mutating func recordRequests(_ count: Int, of api: String, at now: Instant) {
        addAttempts(count, .api, api, at: now)
    }

    /// Records that a listener has served a producer or a consumer.
    package mutating func recordService(by listener: String, at now: Instant) {
        servedAt[listener] = now
    }

    /// Discards the recorded failures of the node's dynamic configs, because the configs have changed. If the node
    /// still cannot apply a config, it logs that failure again.
    package mutating func configsChanged() {
        streaks[.configuration] = streaks[.configuration]?.filter {
            $0.key.name == Self.resourceConfigsEvent
        }
    }

    /// Discards the recorded failure of the configs of topics, groups and client metrics subscriptions.
    package mutating func resourceConfigsChanged() {
        streaks[.configuration] = streaks[.configuration]?.filter {
            $0.key.name != Self.resourceConfigsEvent
        }
    }

    private mutating func addAttempts(
        _ count: Int, _ scope: Failure.Scope, _ name: String, at now: Instant
    ) {
        guard streaks[scope] != nil else { return }
        for origin in [Failure.Origin.node, .unknown, .client] {
            let key = Key(name: name, origin: origin)
            guard var streak = streaks[scope]?[key] else { continue }
            let failed = min(count, streak.uncountedRequests)
            streak.uncountedRequests -= failed
            streak.share.add(failures: 0, successes: count - failed, at: now)
            streaks[scope]?[key] = streak
        }
    }

    /// Returns the ongoing failures that are frequent enough, and have lasted long enough, to be reported. The result
    /// is sorted by scope and name.
    package func sustainedFailures(at now: Instant) -> [SustainedFailure] {
        streaks.values.flatMap(\.values).sorted { $0.sortKey < $1.sortKey }.compactMap { streak in
            let failure = streak.failure
            let isServing =
                failure.listener.flatMap { servedAt[$0] }.map { now - $0 <= Self.servingTime }
                ?? false
            let isWidespread = streak.hosts.count >= Self.hostsMin
            guard streak.isCurrent(at: now), streak.isSustained,
                failure.origin != .client || !isServing || isWidespread
            else { return nil }
            let isNodesFault = failure.origin == .node || failure.origin == .unknown && isWidespread
            return SustainedFailure(
                scope: failure.scope, name: failure.name, duration: streak.latest - streak.start,
                cause: Self.printable(failure.cause), remedy: failure.remedy,
                isOutage: [.listener, .api].contains(failure.scope) && failure.affectsApplications
                    && isNodesFault && !isServing && streak.share.value >= Self.totalShare)
        }
    }

    private static func printable(_ cause: String) -> String {
        let scalars = cause.unicodeScalars.prefix(causeLengthMax)
        return String(
            scalars.map { $0.properties.generalCategory == .control ? " " : Character($0) })
    }
}

extension SustainedFailureTracker.Streak {
    fileprivate var sortKey: (String, String, String) {
        (failure.scope.rawValue, failure.name, failure.origin.rawValue)
    }

    /// Returns true if this streak of repeated failures is still ongoing, which means that its latest failure is recent
    /// enough.
    fileprivate func isCurrent(at now: Instant) -> Bool {
        switch failure.scope {
        // librdkafka waits for up to 15 s before it reconnects, so the failures of one client can be that far apart.
        case .listener, .api, .partition: now - latest <= .seconds(15)
        case .task: now - latest <= .seconds(30)
        case .configuration: true
        }
    }

    fileprivate var hasRequiredShare: Bool {
        switch failure.origin {
        case .node: true
        case .unknown: share.value >= 0.25
        case .client: share.value >= SustainedFailureTracker.totalShare
        }
    }

    /// True if this series of failures must be reported.
    ///
    /// If the node itself is at fault, the first failure is reported, unless it is a failed connection to a listener.
    /// All other failures are reported only once they are frequent enough and have lasted long enough.
    fileprivate var isSustained: Bool {
        if failure.origin == .node, failure.scope != .listener { return true }
        return hasRequiredShare && count >= SustainedFailureTracker.countMin
            && latest - start >= SustainedFailureTracker.durationMin
    }
}

/// The fraction of the recent attempts that have failed. Older attempts have less weight than newer attempts.
private struct RecentShare {
    /// The time constant, in milliseconds, for the decay of the failure and success counts. A larger value makes old
    /// attempts count for longer.
    private static let decayMilliseconds = 5_000.0

    private var (failures, successes) = (0.0, 0.0)
    private var updatedAt: Instant

    init(at now: Instant) { updatedAt = now }

    /// The share of the recent attempts that have failed, from 0 to 1. The value is 1 as long as no attempt has
    /// succeeded.
    var value: Double { successes > 0 ? failures / (failures + successes) : 1 }

    mutating func add(failures newFailures: Int, successes newSuccesses: Int, at now: Instant) {
        // The event loops read the clock independently, so `now` can precede the previous update.
        let elapsed = Double(max(now - updatedAt, .zero).inNanoseconds) / 1_000_000
        let weight = Self.decayMilliseconds / (Self.decayMilliseconds + elapsed)
        failures = failures * weight + Double(newFailures)
        successes = successes * weight + Double(newSuccesses)
        updatedAt = max(updatedAt, now)
    }
}
