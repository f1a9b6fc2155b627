public import Metadata

/// The requested config changes for one resource.
public struct ConfigAlteration: Sendable {
    /// An IncrementalAlterConfigs operation on one key (KIP-339).
    public enum Operation: Int8, Sendable {
        case set = 0
        case delete = 1
        case append = 2
        case subtract = 3
    }

    /// The change to one config key.
    public struct Entry: Sendable {
        public var name: String
        public var operation: Operation
        public var value: String?

        public init(_ name: String, _ operation: Operation, _ value: String?) {
            self.name = name
            self.operation = operation
            self.value = value
        }
    }

    public var resource: ConfigResource
    public var entries: [Entry]

    public init(_ resource: ConfigResource, _ entries: [Entry]) {
        self.resource = resource
        self.entries = entries
    }
}

/// The result of altering the configs of one resource.
public struct ConfigAlterationResult: Sendable {
    public let resource: ConfigResource
    /// The error, or nil if the change was applied or passed validation.
    public let error: ControllerError?
}
