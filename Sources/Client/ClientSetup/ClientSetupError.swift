/// An invalid client property, or a resource that a client could not obtain. The message names the property.
public struct ClientSetupError: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String

    public init(_ description: String) { self.description = description }
}
