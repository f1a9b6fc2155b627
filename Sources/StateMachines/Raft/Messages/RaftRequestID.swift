/// The identifier of an outbound request. It is unique for the lifetime of the process.
public struct RaftRequestID: Hashable, Sendable {
    public let rawValue: UInt64
    public init(rawValue: UInt64) { self.rawValue = rawValue }
}

/// The identifier of an inbound request. The driver assigns it, and the state machine returns it with the response.
public struct RaftRequestToken: Hashable, Sendable {
    public let rawValue: UInt64
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }
}
