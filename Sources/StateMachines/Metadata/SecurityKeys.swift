public import Model

/// The entity to which a client quota applies (KIP-546). It consists of pairs of entity type and name, where a nil name
/// selects the default entity.
public struct QuotaEntity: Hashable, Sendable {
    /// An entity type (`user`, `client-id` or `ip`) and a name.
    public struct Part: Hashable, Sendable {
        public let type: String
        public let name: Identifier?

        public init(type: String, name: Identifier?) {
            self.type = type
            self.name = name
        }
    }

    /// The entity's components, such as its user and client ID, sorted by entity type.
    public let parts: [Part]

    public init(_ parts: [Part]) { self.parts = parts.sorted { $0.type < $1.type } }
}

extension QuotaEntity: OrderedKey {
    public static func isOrdered(_ a: Self, before b: Self) -> Bool {
        for (x, y) in zip(a.parts, b.parts) where x != y {
            if x.type != y.type { return x.type < y.type }
            // The default comes before every name.
            guard let first = x.name else { return true }
            guard let second = y.name else { return false }
            return first < second
        }
        return a.parts.count < b.parts.count
    }
}

/// The key of a SCRAM credential: a user name and a mechanism.
public struct ScramCredentialKey: Hashable, Sendable {
    public let user: Identifier
    /// The SCRAM mechanism code: 1 for SCRAM-SHA-256, or 2 for SCRAM-SHA-512.
    public let mechanism: Int8

    public init(user: Identifier, mechanism: Int8) {
        self.user = user
        self.mechanism = mechanism
    }
}

extension ScramCredentialKey: OrderedKey {
    public static func isOrdered(_ a: Self, before b: Self) -> Bool {
        (a.user, a.mechanism) < (b.user, b.mechanism)
    }
}
