/// The severity of a log event. `error` means that an operator must act.
public enum LogLevel: Int, Comparable, Sendable, CaseIterable {
    case trace
    case debug
    case info
    case warn
    case error
    /// Disables a logger.
    case off

    public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }

    /// The name used in log lines and in broker logger configurations (KIP-412).
    public var name: String {
        switch self {
        case .trace: "TRACE"
        case .debug: "DEBUG"
        case .info: "INFO"
        case .warn: "WARN"
        case .error: "ERROR"
        case .off: "OFF"
        }
    }

    /// Parses a level name, mapping Kafka's `FATAL` to `error`. Returns nil for an unknown name.
    public init?(name: String) {
        let upper = name.uppercased()
        guard
            let level = Self.allCases.first(where: {
                $0.name == (upper == "FATAL" ? "ERROR" : upper)
            })
        else { return nil }
        self = level
    }
}
