public import Configuration
public import Model

/// The broker configuration that the group coordinator uses. Kafka's equivalent is `GroupCoordinatorConfig`.
public struct GroupSettings: Equatable, Sendable {
    public var minSessionTimeout = Duration.seconds(6)
    public var maxSessionTimeout = Duration.seconds(1800)
    public var initialDelay = Duration.seconds(3)
    public var maxSize = Int(Int32.max)
    public var maxOffsetMetadataSize = 4096
    public var offsetRetention = Duration.minutes(10_080)
    public var expiryInterval = Duration.seconds(600)
    public var consumer = ConsumerGroupSettings()
    public var share = ShareGroupSettings()
    public var streams = StreamsGroupSettings()

    public init() {}

    /// Reads the current values from the broker's configuration.
    public init(_ settings: BrokerSettings) {
        minSessionTimeout = settings.duration("group.min.session.timeout.ms")
        maxSessionTimeout = settings.duration("group.max.session.timeout.ms")
        initialDelay = settings.duration("group.initial.rebalance.delay.ms")
        maxSize = settings.int("group.max.size")
        maxOffsetMetadataSize = settings.int("offset.metadata.max.bytes")
        offsetRetention = settings.duration("offsets.retention.minutes")
        expiryInterval = settings.duration("offsets.retention.check.interval.ms")
        consumer = ConsumerGroupSettings(settings)
        share = ShareGroupSettings(settings)
        streams = StreamsGroupSettings(settings)
    }
}

/// The directions in which a non-empty group may migrate between the classic and consumer protocols
/// (`group.consumer.migration.policy`).
public enum MigrationPolicy: String, Sendable {
    case bidirectional
    case upgrade
    case downgrade
    case disabled

    var allowsUpgrade: Bool { self == .bidirectional || self == .upgrade }
    var allowsDowngrade: Bool { self == .bidirectional || self == .downgrade }
}

/// The configuration for groups that use the consumer protocol (KIP-848).
public struct ConsumerGroupSettings: Equatable, Sendable, GroupTimingSettings {
    static let kind = "consumer"

    public var sessionTimeout = Duration.seconds(45)
    public var heartbeatInterval = Duration.seconds(5)
    /// The minimum time between two target assignments of a group (KIP-1263).
    public var assignmentInterval = Duration.seconds(1)
    /// Whether large target assignments are computed off the event loop (KIP-1263).
    public var isOffloadEnabled = true
    /// The size (members times partitions) at or above which an assignment is computed off the event loop.
    public var offloadThreshold = 10_000
    public var sessionBounds = Duration.zero...Duration.hours(24)
    public var heartbeatBounds = Duration.zero...Duration.hours(24)
    public var assignmentBounds = Duration.zero...Duration.hours(24)
    /// The interval at which regex subscriptions are resolved again even if no topic has changed.
    public var regexRefreshInterval = Duration.minutes(10)
    public var maxSize = Int(Int32.max)
    public var assignors = ["uniform", "range"]
    public var migration = MigrationPolicy.bidirectional

    public init() {}

    init(_ settings: BrokerSettings) {
        readTimes(settings)
        isOffloadEnabled = settings.flag("group.consumer.assignor.offload.enable")
        offloadThreshold = settings.int("group.consumer.assignor.offload.min.size")
        regexRefreshInterval = settings.duration("group.consumer.regex.refresh.interval.ms")
        maxSize = settings.int("group.consumer.max.size")
        // Kafka also accepts the class names of its built-in assignors.
        let classes = [
            "org.apache.kafka.coordinator.group.assignor.UniformAssignor": "uniform",
            "org.apache.kafka.coordinator.group.assignor.RangeAssignor": "range",
        ]
        assignors = settings.list("group.consumer.assignors").map { classes[$0] ?? $0 }
        let policy = settings.text("group.consumer.migration.policy")?.lowercased()
        migration = policy.flatMap(MigrationPolicy.init) ?? .bidirectional
    }
}

/// The configuration for share groups (KIP-932).
public struct ShareGroupSettings: Equatable, Sendable, GroupTimingSettings {
    static let kind = "share"

    public var sessionTimeout = Duration.seconds(45)
    public var heartbeatInterval = Duration.seconds(5)
    /// The minimum time between two target assignments of a group (KIP-1263).
    public var assignmentInterval = Duration.seconds(1)
    public var sessionBounds = Duration.zero...Duration.hours(24)
    public var heartbeatBounds = Duration.zero...Duration.hours(24)
    public var assignmentBounds = Duration.zero...Duration.hours(24)
    public var maxSize = 200
    /// The time after which an unanswered request to initialize a share partition's state may be retried.
    public var initializeRetry = Duration.seconds(30)

    public init() {}

    init(_ settings: BrokerSettings) {
        readTimes(settings)
        maxSize = settings.int("group.share.max.size")
        initializeRetry = settings.duration("group.share.initialize.retry.interval.ms")
    }
}

/// The configuration for streams groups (KIP-1071).
public struct StreamsGroupSettings: Equatable, Sendable, GroupTimingSettings {
    static let kind = "streams"

    public var sessionTimeout = Duration.seconds(45)
    public var heartbeatInterval = Duration.seconds(5)
    /// The minimum time between two target assignments of a group (KIP-1263).
    public var assignmentInterval = Duration.seconds(1)
    public var sessionBounds = Duration.zero...Duration.hours(24)
    public var heartbeatBounds = Duration.zero...Duration.hours(24)
    public var assignmentBounds = Duration.zero...Duration.hours(24)
    /// Whether large target assignments are computed off the event loop (KIP-1263).
    public var isOffloadEnabled = true
    /// The size (members times tasks) at or above which an assignment is computed off the event loop.
    public var offloadThreshold = 10_000
    /// How long a group's first target assignment is delayed so that more members can join.
    public var initialDelay = Duration.seconds(3)
    public var maxSize = Int(Int32.max)
    /// The number of standby replicas for each stateful task.
    public var standbys = 0
    public var standbysMax = 2
    /// The maximum number of warm-up tasks that a group has at a time.
    public var warmups = 2
    public var warmupsMax = 20
    /// The client tag keys across which standby replicas are spread.
    public var tags: [Identifier] = []
    /// The interval at which members report the changelog offsets of their tasks.
    public var offsetInterval = Duration.seconds(60)
    /// The maximum lag, in records, at which a task's state counts as caught up.
    public var acceptableLag: Int64 = 10_000

    public init() {}

    init(_ settings: BrokerSettings) {
        readTimes(settings)
        isOffloadEnabled = settings.flag("group.streams.assignor.offload.enable")
        initialDelay = settings.duration("group.streams.initial.rebalance.delay.ms")
        maxSize = settings.int("group.streams.max.size")
        standbys = settings.int("group.streams.num.standby.replicas")
        standbysMax = settings.int("group.streams.max.standby.replicas")
        warmups = settings.int("group.streams.num.warmup.replicas")
        warmupsMax = settings.int("group.streams.max.warmup.replicas")
        tags = settings.list("group.streams.rack.aware.assignment.tags").map(Identifier.init)
        offsetInterval = settings.duration("group.streams.task.offset.interval.ms")
        acceptableLag = Int64(settings.int("group.streams.acceptable.recovery.lag"))
    }
}

extension GroupTimingSettings {
    /// Reads the timing settings that consumer, share and streams groups have in common.
    fileprivate mutating func readTimes(_ settings: BrokerSettings) {
        sessionTimeout = settings.duration("group.\(Self.kind).session.timeout.ms")
        heartbeatInterval = settings.duration("group.\(Self.kind).heartbeat.interval.ms")
        assignmentInterval = settings.duration("group.\(Self.kind).assignment.interval.ms")
        sessionBounds = settings.bounds(Self.kind, "session.timeout.ms")
        heartbeatBounds = settings.bounds(Self.kind, "heartbeat.interval.ms")
        assignmentBounds = settings.bounds(Self.kind, "assignment.interval.ms")
    }
}

extension BrokerSettings {
    /// Returns the range within which a group of the given kind may override the setting `name`.
    fileprivate func bounds(_ kind: String, _ name: String) -> ClosedRange<Duration> {
        let least = duration("group.\(kind).min.\(name)")
        return least...max(least, duration("group.\(kind).max.\(name)"))
    }
}
