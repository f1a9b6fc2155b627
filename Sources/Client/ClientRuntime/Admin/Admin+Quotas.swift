public import ClientCore
public import Model
internal import WireMessages

/// One component of a client quota entity: an entity type and a name (KIP-546). A nil name is the type's default
/// entity.
public struct QuotaEntityComponent: Hashable, Sendable {
    public enum Kind: String, Hashable, Sendable {
        case user
        case clientID = "client-id"
        case address = "ip"
    }

    public let kind: Kind
    public let name: Identifier?

    public init(_ kind: Kind, _ name: Identifier?) {
        self.kind = kind
        self.name = name
    }
}

/// A filter on the name of a quota entity.
public enum QuotaMatch: Hashable, Sendable {
    /// Matches this name, or the default entity if nil.
    case exactly(Identifier?)
    case any
}

extension Admin {
    /// Returns the quotas of all entities that match every filter component. If `isStrict` is true, entities with
    /// additional components are excluded.
    public func describeQuotas(
        _ filter: [(kind: QuotaEntityComponent.Kind, match: QuotaMatch)], isStrict: Bool
    ) async throws(ClientError) -> [(entity: [QuotaEntityComponent], limits: [(String, Double)])] {
        var request = DescribeClientQuotasRequest()
        request.strict = isStrict
        request.components = filter.map { kind, match in
            var component = DescribeClientQuotasRequest.ComponentData()
            component.entityType = kind.rawValue
            switch match {
            case .exactly(let name):
                component.matchType = name == nil ? 1 : 0
                component.match = name
            case .any:
                component.matchType = 2
                component.match = nil
            }
            return component
        }
        let preparedRequest = request
        let found = try await retrying("describing quotas") {
            remaining throws(ClientError) -> [DescribeClientQuotasResponse.EntryData] in
            let response = try await send(preparedRequest, within: remaining).message
            try response.errorCode.check(response.errorMessage)
            return response.entries ?? []
        }
        return found.map { entry in
            let entity = entry.entity.compactMap { part in
                QuotaEntityComponent.Kind(rawValue: part.entityType).map {
                    QuotaEntityComponent($0, part.entityName)
                }
            }
            return (entity, entry.values.map { ($0.key, $0.value) })
        }
    }

    /// Changes the quotas of one entity atomically. A nil value removes the quota.
    public func alterQuotas(
        of entity: [QuotaEntityComponent], _ limits: [(String, Double?)]
    ) async throws(ClientError) {
        var entry = AlterClientQuotasRequest.EntryData()
        entry.entity = entity.map { part in
            AlterClientQuotasRequest.EntityData(
                entityType: part.kind.rawValue, entityName: part.name)
        }
        entry.ops = limits.map { key, value in
            AlterClientQuotasRequest.OpData(key: key, value: value ?? 0, remove: value == nil)
        }
        let request = AlterClientQuotasRequest(entries: [entry])
        try await retrying("changing quotas") { remaining throws(ClientError) -> Void in
            let response = try await send(request, to: .controller, within: remaining)
                .message
            for result in response.entries { try result.errorCode.check(result.errorMessage) }
        }
    }
}
