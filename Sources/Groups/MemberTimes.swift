internal import Metadata
internal import Model

/// What a broker says of the times of one kind of group.
protocol TimeSettings {
    /// How the names of a group's own settings begin.
    static var kind: String { get }
    var session: Duration { get set }
    var heartbeat: Duration { get set }
    var assignmentInterval: Duration { get set }
    /// What a group may set these to for itself; what it has set before counts as the nearest bound.
    var sessionBounds: ClosedRange<Duration> { get set }
    var heartbeatBounds: ClosedRange<Duration> { get set }
    var assignmentBounds: ClosedRange<Duration> { get set }
}

/// What a group has set for itself, within the broker's bounds, or else what the broker says.
struct MemberTimes {
    let session: Duration
    let heartbeat: Duration
    /// Between two targets.
    let assignmentInterval: Duration

    init<Settings: TimeSettings>(
        of group: Identifier, _ image: MetadataImage, _ settings: Settings
    ) {
        let overrides = image.config(of: ConfigResource(.group, group))
        func own(_ name: String, within bounds: ClosedRange<Duration>) -> Duration? {
            overrides["\(Settings.kind).\(name)"].flatMap { Int64($0) }.map {
                min(max(.milliseconds($0), bounds.lowerBound), bounds.upperBound)
            }
        }
        session = own("session.timeout.ms", within: settings.sessionBounds) ?? settings.session
        heartbeat =
            own("heartbeat.interval.ms", within: settings.heartbeatBounds) ?? settings.heartbeat
        assignmentInterval =
            own("assignment.interval.ms", within: settings.assignmentBounds)
            ?? settings.assignmentInterval
    }

    /// How long the next target has to wait when the last one was made at `last`.
    func timeToTarget(after last: Timestamp?, at time: Timestamp) -> Duration {
        guard let last, last <= time else { return .zero }
        return max(assignmentInterval - (time - last), .zero)
    }
}
