public import InternalRecords
public import Model

/// What a quota bounds (KIP-13, 124, 599, 612), by the name that clients and records use.
public enum QuotaLimit: String, CaseIterable, Sendable {
    case producerByteRate = "producer_byte_rate"
    case consumerByteRate = "consumer_byte_rate"
    case requestPercentage = "request_percentage"
    case controllerMutationRate = "controller_mutation_rate"
    case connectionCreationRate = "connection_creation_rate"

    /// Whether it bounds addresses, not users and clients.
    public var isOfAddresses: Bool { self == .connectionCreationRate }

    /// Whether its values are whole numbers.
    public var isWhole: Bool {
        switch self {
        case .producerByteRate, .consumerByteRate, .connectionCreationRate: true
        case .requestPercentage, .controllerMutationRate: false
        }
    }
}

/// Who shares a limit: what the entity that sets it names, with the default replaced by whom it is applied to.
public struct QuotaShare: Hashable, Sendable {
    /// Nil: the clients of all users together.
    public let user: Identifier?
    /// Nil: all clients of the user together.
    public let clientID: Identifier?

    public init(user: Identifier?, clientID: Identifier?) {
        self.user = user
        self.clientID = clientID
    }
}

extension QuotaEntity {
    /// Types of entities.
    public static let user = "user"
    public static let clientID = "client-id"
    public static let address = "ip"
    public static let types = [user, clientID, address]
}

extension ClientQuotaRecord {
    /// Sets a limit of an entity; nil removes it.
    public init(_ entity: QuotaEntity, _ key: String, _ value: Double?) {
        self.init()
        self.entity = entity.parts.map { part in
            var data = EntityData()
            data.entityType = part.type
            data.entityName = part.name
            return data
        }
        self.key = key
        self.value = value ?? 0
        remove = value == nil
    }
}

extension MetadataImage {
    /// Whether anybody is bounded.
    public var hasQuotas: Bool { !quotas.isEmpty }

    /// The limit that holds for a client, and who shares it. The nearest entity with that limit counts: names go
    /// before defaults, users before client ids (KIP-55).
    public func quota(
        _ limit: QuotaLimit, user: Identifier, clientID: Identifier
    ) -> (value: Double, share: QuotaShare)? {
        func value(_ user: Identifier??, _ client: Identifier??) -> Double? {
            var parts: [QuotaEntity.Part] = []
            if let user { parts.append(.init(type: QuotaEntity.user, name: user)) }
            if let client { parts.append(.init(type: QuotaEntity.clientID, name: client)) }
            return quotas[QuotaEntity(parts)]?[limit.rawValue]
        }
        for name in [user, nil] {
            if let value = value(.some(name), .some(clientID)) ?? value(.some(name), .some(nil)) {
                return (value, QuotaShare(user: user, clientID: clientID))
            }
            if let value = value(.some(name), nil) {
                return (value, QuotaShare(user: user, clientID: nil))
            }
        }
        return (value(nil, .some(clientID)) ?? value(nil, .some(nil))).map {
            ($0, QuotaShare(user: nil, clientID: clientID))
        }
    }

    /// The limit that holds for an address.
    ///
    /// - Parameter alias: Another spelling of the address, such as an IPv6 address with all eight groups.
    public func quota(_ limit: QuotaLimit, address: Identifier, alias: Identifier? = nil) -> Double?
    {
        for name in [address, alias, nil] {
            let entity = QuotaEntity([.init(type: QuotaEntity.address, name: name)])
            if let value = quotas[entity]?[limit.rawValue] { return value }
        }
        return nil
    }

    /// Limits by entity, in the order of the entities.
    public func forEachQuota(_ body: (QuotaEntity, [(key: String, value: Double)]) -> Void) {
        for (entity, limits) in quotas { body(entity, limits.map { ($0.key, $0.value) }) }
    }
}
