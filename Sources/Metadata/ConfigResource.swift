public import Model

/// What a dynamic setting is attached to.
public struct ConfigResource: Hashable, Sendable, CustomStringConvertible {
    public let kind: ConfigResourceKind
    /// A topic's name, a broker's number, a group's name; empty for the default of all brokers.
    public let name: Identifier

    public init(_ kind: ConfigResourceKind, _ name: Identifier) {
        self.kind = kind
        self.name = name
    }

    public var description: String { "\(kind.rawValue):\(name)" }
}

/// Kinds of resources, with their numbers on the wire and in records. A struct, so that a kind of a newer
/// version survives in the image.
public struct ConfigResourceKind: Hashable, Sendable, RawRepresentable {
    public let rawValue: Int8
    public init(rawValue: Int8) { self.rawValue = rawValue }

    public static let topic = ConfigResourceKind(rawValue: 2)
    public static let broker = ConfigResourceKind(rawValue: 4)
    public static let brokerLogger = ConfigResourceKind(rawValue: 8)
    public static let clientMetrics = ConfigResourceKind(rawValue: 16)
    public static let group = ConfigResourceKind(rawValue: 32)
}

extension ConfigResource: OrderedKey {
    public static func isOrdered(_ a: Self, before b: Self) -> Bool {
        (a.kind.rawValue, a.name) < (b.kind.rawValue, b.name)
    }
}
