public import Configuration
internal import Model

/// The effective delivery settings of a share group: its overrides within the broker's bounds, or the broker defaults
/// (KIP-932, KIP-1240).
public struct ShareSettings: Equatable, Sendable {
    /// The initial position of a group that has no start offset (`share.auto.offset.reset`).
    public enum Beginning: Equatable, Sendable {
        case earliest
        case latest
        /// Starts at the records that are this old (`by_duration`).
        case age(Duration)
    }

    /// The duration of an acquisition lock (`share.record.lock.duration.ms`).
    public var lock = Duration.seconds(30)
    /// The delivery count limit. A record that is released after this many deliveries is archived.
    public var deliveriesMax = 5
    /// The limit on in-flight records per partition. A batch that starts below the limit is acquired in full.
    public var inFlightMax = 2000
    public var beginning = Beginning.latest
    public var isReadCommitted = false
    /// Whether members may renew acquisition locks (KIP-1222).
    public var allowsRenewal = true

    public init() {}

    /// - Parameter overrides: The group's own configuration.
    public init(_ broker: BrokerSettings, overrides: [String: String]) {
        func text(_ name: String) -> String? {
            GroupOverrides.resolve(name, overrides: overrides, broker: broker)?.value
        }
        func number(_ name: String) -> Int? { text(name).flatMap { Int($0) } }
        lock = number("share.record.lock.duration.ms").map { .milliseconds($0) } ?? lock
        deliveriesMax = number("share.delivery.count.limit") ?? deliveriesMax
        inFlightMax = number("share.partition.max.record.locks") ?? inFlightMax
        isReadCommitted = text("share.isolation.level") == "read_committed"
        allowsRenewal = text("share.renew.acknowledge.enable") != "false"
        beginning = text("share.auto.offset.reset").flatMap(Beginning.init) ?? .latest
    }

    /// The delivery count from which records are redelivered in ever smaller sets, to isolate a poison record.
    var deliveriesSuspect: Int { max(2, (deliveriesMax + 1) / 2) }
}

extension ShareSettings.Beginning {
    /// Parses a `share.auto.offset.reset` value (KIP-1106). Returns nil if it is invalid.
    init?(_ text: String) {
        switch text {
        case "earliest": self = .earliest
        case "latest": self = .latest
        default:
            let prefix = "by_duration:"
            guard text.hasPrefix(prefix),
                let length = DurationText.parse(String(text.dropFirst(prefix.count)))
            else { return nil }
            self = .age(length)
        }
    }
}
