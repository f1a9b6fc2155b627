public import Model

/// The failure of a controller operation: a Kafka error code and an optional human-readable message.
public struct ControllerError: Error, Hashable, Sendable {
    public let code: ErrorCode
    public let message: String?

    public init(_ code: ErrorCode, _ message: String? = nil) {
        self.code = code
        self.message = message
    }
}
