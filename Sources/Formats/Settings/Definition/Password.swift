/// A secret that string interpolation and reflection do not reveal.
public struct Password: Hashable, Sendable, CustomStringConvertible, CustomReflectable {
    /// The text that replaces a secret.
    public static let mask = "[hidden]"

    public let value: String

    public init(_ value: String) { self.value = value }

    public var description: String { Self.mask }
    public var customMirror: Mirror { Mirror(self, children: []) }
}
