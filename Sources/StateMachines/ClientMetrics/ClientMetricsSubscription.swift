internal import Configuration
public import Model
internal import Patterns

/// The attributes of a client connection that subscriptions can match.
public struct ClientAttributes: Equatable, Sendable {
    public let clientID: String?
    public let softwareName: String
    public let softwareVersion: String
    public let address: String
    public let port: String
    /// The identifier of the client's connection.
    public let connection: String

    public init(
        clientID: String?, softwareName: String, softwareVersion: String, address: String,
        port: String, connection: String
    ) {
        self.clientID = clientID
        self.softwareName = softwareName
        self.softwareVersion = softwareVersion
        self.address = address
        self.port = port
        self.connection = connection
    }
}

/// A client metrics subscription: the metrics that matching clients push, and how often. It is parsed from the configs
/// of a CLIENT_METRICS resource, like Kafka's `ClientMetricsConfigs`.
public struct ClientMetricsSubscription: Sendable {
    /// An invalid subscription, with the error code that Kafka returns for it.
    public struct InvalidConfig: Error, Equatable {
        public let code: ErrorCode
        public let message: String
    }

    private enum Selector: String, CaseIterable {
        case instanceID = "client_instance_id"
        case clientID = "client_id"
        case softwareName = "client_software_name"
        case softwareVersion = "client_software_version"
        case address = "client_source_address"
        case port = "client_source_port"
    }

    /// The entry of `metrics` that requests all metrics.
    static let allMetrics = "*"
    static let defaultIntervalMs: Int32 = 300_000
    private static let validIntervalsMs: ClosedRange<Int32> = 100...3_600_000

    /// The name prefixes of the requested metrics.
    let metrics: [String]
    let intervalMs: Int32
    private var patterns: [Selector: CapturingPattern] = [:]

    /// Parses the configs `metrics`, `interval.ms` and `match`. Patterns use Java syntax and must match a whole value.
    public init(_ configs: [String: String]) throws(InvalidConfig) {
        metrics = SettingKind.entries(configs["metrics"] ?? "")
        let interval =
            configs["interval.ms"].map { SettingKind.int.canonical($0) ?? $0 }
            ?? String(Self.defaultIntervalMs)
        guard let intervalMs = Int32(interval), Self.validIntervalsMs.contains(intervalMs) else {
            throw InvalidConfig(
                code: .invalidRequest,
                message:
                    "Invalid value \(interval) for interval.ms, interval must be between 100 and "
                    + "3600000 (1 hour)")
        }
        self.intervalMs = intervalMs
        for entry in SettingKind.entries(configs["match"] ?? "") {
            let (selector, pattern) = try Self.parse(entry)
            patterns[selector] = pattern
        }
    }

    private static func parse(_ entry: String) throws(InvalidConfig) -> (Selector, CapturingPattern)
    {
        func illegal(_ reason: String) -> InvalidConfig {
            InvalidConfig(
                code: .invalidConfig,
                message: "Illegal client matching pattern: \(entry). \(reason)")
        }
        // The entry contains no comma, so the list parser only trims the whitespace around each part.
        var parts = entry.split(separator: "=", omittingEmptySubsequences: false)
            .map { SettingKind.entries(String($0)).first ?? "" }
        // Java's `split` drops only the empty parts at the end.
        while parts.last == "" { parts.removeLast() }
        guard parts.count == 2, let selector = Selector(rawValue: parts[0]) else {
            let names = Selector.allCases.map(\.rawValue).joined(separator: ", ")
            throw illegal("Use selector=regex with one of these selectors: \(names).")
        }
        do throws(PatternError) {
            return (selector, try PortablePattern.compile(parts[1]))
        } catch {
            throw illegal(error.description)
        }
    }

    /// Returns true if all patterns match the client. A subscription without patterns matches every client.
    func matches(_ client: ClientAttributes, instanceID: UUID) -> Bool {
        patterns.allSatisfy { selector, pattern in
            let value: String? =
                switch selector {
                case .instanceID: instanceID.description
                case .clientID: client.clientID
                case .softwareName: client.softwareName
                case .softwareVersion: client.softwareVersion
                case .address: client.address
                case .port: client.port
                }
            guard let value else { return false }
            do throws(PatternError) {
                return try pattern.matches(value)
            } catch {
                // A value that exceeds the pattern's backtracking limit does not match.
                return false
            }
        }
    }
}
