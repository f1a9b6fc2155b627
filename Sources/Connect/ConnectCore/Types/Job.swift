/// The ID of a connector or of one of its tasks. A job is the unit that the leader assigns to a worker.
public struct Job: Hashable, Comparable, Sendable, CustomStringConvertible {
    public let connector: String
    /// The task's number, or nil for the connector itself.
    public let task: Int?

    public init(_ connector: String, task: Int? = nil) {
        (self.connector, self.task) = (connector, task)
    }

    /// Parses `name-3`. The name may contain dashes. Returns nil if the text does not end in a task number.
    init?(taskName text: Substring) {
        guard let dash = text.utf8.lastIndex(of: UInt8(ascii: "-")),
            let number = Int32(text[text.utf8.index(after: dash)...])
        else { return nil }
        self.init(String(text[..<dash]), task: Int(number))
    }

    public var isTask: Bool { task != nil }

    /// The connector's name, or `name-3` for task 3 of the connector.
    public var description: String { task.map { "\(connector)-\($0)" } ?? connector }

    public static func < (a: Self, b: Self) -> Bool {
        (a.connector, a.task ?? -1) < (b.connector, b.task ?? -1)
    }
}

/// The state that a user has requested for a connector.
public enum TargetState: String, Hashable, Sendable {
    case started = "STARTED"
    /// The tasks exist but process no records.
    case paused = "PAUSED"
    /// The connector has no tasks, so its offsets may be changed (KIP-875).
    case stopped = "STOPPED"
}

/// The settings of a connector or a task.
public typealias JobSettings = [String: String]
