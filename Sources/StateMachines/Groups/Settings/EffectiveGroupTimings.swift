internal import Metadata
internal import Model

/// The broker's timing settings for one group type.
protocol GroupTimingSettings {
    /// The prefix of this group type's configuration keys, such as `consumer`.
    static var kind: String { get }
    var sessionTimeout: Duration { get set }
    var heartbeatInterval: Duration { get set }
    var assignmentInterval: Duration { get set }
    /// The allowed ranges for per-group overrides. An existing override outside its range is clamped.
    var sessionBounds: ClosedRange<Duration> { get set }
    var heartbeatBounds: ClosedRange<Duration> { get set }
    var assignmentBounds: ClosedRange<Duration> { get set }
}

/// The effective timing settings of a group: its overrides clamped to the broker's bounds, or the broker defaults.
struct EffectiveGroupTimings {
    let sessionTimeout: Duration
    let heartbeatInterval: Duration
    /// The minimum time between two target assignments.
    let assignmentInterval: Duration

    init<Settings: GroupTimingSettings>(
        of group: Identifier, _ image: MetadataImage, _ settings: Settings
    ) {
        let resource = ConfigResource(.group, group)
        func groupOverride(_ name: String, within bounds: ClosedRange<Duration>) -> Duration? {
            image.canonicalConfig("\(Settings.kind).\(name)", of: resource).flatMap { Int64($0) }
                .map {
                    min(max(.milliseconds($0), bounds.lowerBound), bounds.upperBound)
                }
        }
        sessionTimeout =
            groupOverride("session.timeout.ms", within: settings.sessionBounds)
            ?? settings.sessionTimeout
        heartbeatInterval =
            groupOverride("heartbeat.interval.ms", within: settings.heartbeatBounds)
            ?? settings.heartbeatInterval
        assignmentInterval =
            groupOverride("assignment.interval.ms", within: settings.assignmentBounds)
            ?? settings.assignmentInterval
    }

    /// Returns the time until the next target assignment may be computed. `last` is the time of the previous
    /// computation.
    func timeUntilNextAssignment(after last: Timestamp?, at time: Timestamp) -> Duration {
        guard let last, last <= time else { return .zero }
        return max(assignmentInterval - (time - last), .zero)
    }
}
