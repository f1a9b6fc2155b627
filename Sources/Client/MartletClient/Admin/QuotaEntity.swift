internal import ClientRuntime
internal import Model

/// The clients to which a quota applies: a user, a client ID, both, or an IP address (KIP-546).
public struct QuotaEntity: Hashable, Sendable {
    /// A specific user, client ID or address, or the default entity, whose quota applies if no specific quota exists.
    public enum Name: Hashable, Sendable {
        /// The user, client ID or address with this name.
        case named(String)
        /// Every user, client ID or address that has no quota of its own.
        case `default`
    }

    /// The user, or nil if the quota does not depend on the user.
    public var user: Name?
    /// The client ID, or nil if the quota does not depend on the client ID.
    public var clientID: Name?
    /// The IP address, which cannot be combined with a user or a client ID.
    public var address: Name?

    /// Creates an entity from a user, a client ID or both, or from an address.
    public init(user: Name? = nil, clientID: Name? = nil, address: Name? = nil) {
        self.user = user
        self.clientID = clientID
        self.address = address
    }

    init(_ components: [QuotaEntityComponent]) {
        func name(_ kind: QuotaEntityComponent.Kind) -> Name? {
            components.first { $0.kind == kind }.map { $0.name.map { .named($0.text) } ?? .default }
        }
        self.init(user: name(.user), clientID: name(.clientID), address: name(.address))
    }

    var components: [QuotaEntityComponent] {
        let names: [(QuotaEntityComponent.Kind, Name?)] = [
            (.user, user), (.clientID, clientID), (.address, address),
        ]
        return names.compactMap { kind, name in
            switch name {
            case .named(let text): QuotaEntityComponent(kind, Identifier(text))
            case .default: QuotaEntityComponent(kind, nil)
            case nil: nil
            }
        }
    }
}
