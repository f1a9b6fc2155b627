/// A secret that string interpolation and reflection do not reveal.
public struct Password: Hashable, Sendable, CustomStringConvertible, CustomReflectable {
    /// The text that replaces a secret.
    public static let mask = "[hidden]"

    /// The secret text. Do not log it.
    public let value: String

    /// Wraps a secret text.
    public init(_ value: String) { self.value = value }

    public var description: String { Self.mask }
    /// A mirror without children, so that reflection does not reveal the secret.
    public var customMirror: Mirror { Mirror(self, children: []) }
}
