internal import Bytes
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for DescribeClientQuotas (v0 and v1), which returns the quotas of the entities that match a filter,
/// sorted by entity (KIP-546).
enum DescribeClientQuotasHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: DescribeClientQuotasRequest = try scope.request()
        var response = DescribeClientQuotasResponse()
        switch QuotaFilter.read(request) {
        case .success(let filter):
            var entries: [DescribeClientQuotasResponse.EntryData] = []
            scope.shard.context.image.forEachQuota { entity, limits in
                if filter.matches(entity) { entries.append(.init(entity, limits)) }
            }
            response.entries = entries
        case .failure(let rejection):
            response.errorCode = rejection.code
            response.errorMessage = rejection.message
            response.entries = nil
        }
        scope.context.respond(response)
    }
}

/// The entity filter of a DescribeClientQuotas request.
private struct QuotaFilter {
    enum EntityMatch {
        /// Matches the entity with this name, or the default entity if the name is nil.
        case exactly(Identifier?)
        case any
    }

    struct InvalidFilterError: Error {
        let code: ErrorCode
        let message: String
    }

    private var matches: [String: EntityMatch] = [:]
    private let isStrict: Bool

    static func read(_ request: DescribeClientQuotasRequest) -> Result<
        QuotaFilter, InvalidFilterError
    > {
        do throws(InvalidFilterError) {
            return .success(try QuotaFilter(request))
        } catch {
            return .failure(error)
        }
    }

    private init(_ request: DescribeClientQuotasRequest) throws(InvalidFilterError) {
        isStrict = request.strict
        for component in request.components {
            let type = component.entityType
            guard QuotaEntity.types.contains(type) else {
                throw type.isEmpty
                    ? InvalidFilterError(
                        code: .invalidRequest, message: "Invalid empty entity type.")
                    : InvalidFilterError(
                        code: .unsupportedVersion, message: "Unsupported entity type \(type)")
            }
            guard matches[type] == nil else {
                throw InvalidFilterError(
                    code: .invalidRequest,
                    message: "Entity type \(type) cannot appear more than once in the filter.")
            }
            matches[type] = try Self.match(component)
        }
        guard matches[QuotaEntity.address] == nil || matches.count == 1 else {
            throw InvalidFilterError(
                code: .invalidRequest,
                message: "Invalid entity filter component combination, IP filter component "
                    + "should not be used with user or clientId filter component.")
        }
    }

    private static func match(
        _ component: DescribeClientQuotasRequest.ComponentData
    ) throws(InvalidFilterError) -> EntityMatch {
        switch (component.matchType, component.match) {
        case (0, let name?): return .exactly(name)
        case (1, nil): return .exactly(nil)
        case (2, nil): return .any
        case (0...2, _):
            throw InvalidFilterError(
                code: .invalidRequest,
                message: "The match string is invalid for match type \(component.matchType).")
        default:
            throw InvalidFilterError(
                code: .invalidRequest, message: "Unknown match type \(component.matchType)")
        }
    }

    func matches(_ entity: QuotaEntity) -> Bool {
        guard !isStrict || entity.parts.count == matches.count else { return false }
        return matches.allSatisfy { type, match in
            guard let part = entity.parts.first(where: { $0.type == type }) else { return false }
            return switch match {
            case .exactly(let name): part.name == name
            case .any: true
            }
        }
    }
}

extension DescribeClientQuotasResponse.EntryData {
    fileprivate init(_ entity: QuotaEntity, _ limits: [(key: String, value: Double)]) {
        self.init(
            entity: entity.parts.map { .init(entityType: $0.type, entityName: $0.name) },
            values: limits.map { .init(key: $0.key, value: $0.value) })
    }
}
