/// The listener that received a request. It determines the available APIs and the endpoints in responses.
public struct ListenerContext: Hashable, Sendable {
    /// The listener name, in upper case.
    public let name: String
    public let kind: ListenerKind

    public init(name: String, kind: ListenerKind) {
        self.name = name
        self.kind = kind
    }
}

/// Broker listeners and controller listeners serve different APIs.
public enum ListenerKind: Hashable, Sendable {
    case broker
    case controller
}
