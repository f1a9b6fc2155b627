/// A destination for the log events of clients and Streams applications, such as an adapter for swift-log.
///
/// The libraries call a logger concurrently from their own threads, so the logger must not block. They limit the rate
/// of events that can repeat quickly, and never log an event for each record that succeeds.
public protocol KafkaLogger: Sendable {
    /// Writes or discards one event.
    func log(_ event: KafkaLogEvent)
}

/// A structured log event. Events contain no passwords or tokens.
public struct KafkaLogEvent: Hashable, Sendable {
    /// The severity of an event. Levels compare from the least to the most severe.
    public enum Level: Comparable, Hashable, Sendable {
        /// A routine event that helps to diagnose a problem.
        case debug
        /// An expected change, such as a rebalance.
        case info
        /// A problem after which the library continues, such as a lost connection or skipped records.
        case warning
        /// A problem that needs the action of an operator, such as rejected credentials.
        case error
    }

    /// The severity of the event.
    public var level: Level
    /// The stable name of the kind of event, such as `connectionFailed`. Use the name in filters and alerts.
    public var name: String
    /// A complete description for people. Its wording may change between versions.
    public var message: String
    /// The details of the event by name, such as `address` or `topic`.
    public var fields: [String: String]

    /// Creates an event, for example to test a logger.
    public init(_ level: Level, _ name: String, _ message: String, fields: [String: String] = [:]) {
        self.level = level
        self.name = name
        self.message = message
        self.fields = fields
    }
}

extension KafkaLogEvent: CustomStringConvertible {
    /// The level, the message, and then the name and the sorted fields in brackets.
    public var description: String {
        let details = fields.sorted { $0.key < $1.key }.map { " \($0.key)=\($0.value)" }
        return "\(level): \(message) [\(name)\(details.joined())]"
    }
}
