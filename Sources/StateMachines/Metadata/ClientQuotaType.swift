public import InternalRecords
public import Model

/// A client quota type (KIP-13, 124, 599, 612). The raw value is the key used in requests and records.
public enum ClientQuotaType: String, CaseIterable, Sendable {
    case producerByteRate = "producer_byte_rate"
    case consumerByteRate = "consumer_byte_rate"
    case requestPercentage = "request_percentage"
    case controllerMutationRate = "controller_mutation_rate"
    case connectionCreationRate = "connection_creation_rate"

    /// Whether the quota applies to IP addresses rather than to users and client ids.
    public var appliesToIPAddresses: Bool { self == .connectionCreationRate }

    /// Whether the quota's value must be an integer.
    public var isInteger: Bool {
        switch self {
        case .producerByteRate, .consumerByteRate, .connectionCreationRate: true
        case .requestPercentage, .controllerMutationRate: false
        }
    }
}

/// The group of clients that share one quota. It is the matching quota entity, with any default replaced by the actual
/// user or client id.
public struct ClientQuotaGroup: Hashable, Sendable {
    /// The user, or nil if the quota is shared across all users.
    public let user: Identifier?
    /// The client id, or nil if the quota is shared by all of the user's clients.
    public let clientID: Identifier?

    public init(user: Identifier?, clientID: Identifier?) {
        self.user = user
        self.clientID = clientID
    }
}

extension QuotaEntity {
    /// The entity type names.
    public static let user = "user"
    public static let clientID = "client-id"
    public static let address = "ip"
    public static let types = [user, clientID, address]
}

extension ClientQuotaRecord {
    /// Creates a record that sets one quota of an entity, or removes it if `value` is nil.
    public init(_ entity: QuotaEntity, _ key: String, _ value: Double?) {
        self.init(
            entity: entity.parts.map { part in
                EntityData(entityType: part.type, entityName: part.name)
            }, key: key, value: value ?? 0, remove: value == nil)
    }
}

extension MetadataImage {
    /// Whether any quota is configured.
    public var hasQuotas: Bool { !quotas.isEmpty }

    /// Whether any entity has a quota of this type. The cost is proportional to the number of entities.
    public func hasQuota(_ limit: ClientQuotaType) -> Bool {
        quotas.contains { $0.value[limit.rawValue] != nil }
    }

    /// Returns the quota that applies to a client and the group that shares it. The most specific entity wins: names
    /// take precedence over defaults, and users over client ids (KIP-55).
    public func quota(
        _ limit: ClientQuotaType, user: Identifier, clientID: Identifier
    ) -> (value: Double, share: ClientQuotaGroup)? {
        func value(_ user: Identifier??, _ client: Identifier??) -> Double? {
            var parts: [QuotaEntity.Part] = []
            if let user { parts.append(.init(type: QuotaEntity.user, name: user)) }
            if let client { parts.append(.init(type: QuotaEntity.clientID, name: client)) }
            return quotas[QuotaEntity(parts)]?[limit.rawValue]
        }
        for name in [user, nil] {
            if let value = value(.some(name), .some(clientID)) ?? value(.some(name), .some(nil)) {
                return (value, ClientQuotaGroup(user: user, clientID: clientID))
            }
            if let value = value(.some(name), nil) {
                return (value, ClientQuotaGroup(user: user, clientID: nil))
            }
        }
        return (value(nil, .some(clientID)) ?? value(nil, .some(nil))).map {
            ($0, ClientQuotaGroup(user: nil, clientID: clientID))
        }
    }

    /// Returns the quota that applies to an IP address, falling back to the default for all addresses.
    ///
    /// - Parameter alias: Another spelling of the address, such as an IPv6 address with all eight groups.
    public func quota(_ limit: ClientQuotaType, address: Identifier, alias: Identifier? = nil)
        -> Double?
    {
        for name in [address, alias, nil] {
            let entity = QuotaEntity([.init(type: QuotaEntity.address, name: name)])
            if let value = quotas[entity]?[limit.rawValue] { return value }
        }
        return nil
    }

    /// Visits each entity with its quotas, in entity order.
    public func forEachQuota(_ body: (QuotaEntity, [(key: String, value: Double)]) -> Void) {
        for (entity, limits) in quotas { body(entity, limits.map { ($0.key, $0.value) }) }
    }
}
