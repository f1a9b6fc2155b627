internal import Controller
internal import KRaftServer
internal import Metadata
internal import Model
internal import WireMessages

/// The handler for AlterClientQuotas (v0 and v1), which sets or removes client quotas (KIP-546). It runs on the active
/// controller.
enum AlterClientQuotasHandler {
    static func handle(
        _ request: AlterClientQuotasRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (AlterClientQuotasResponse) -> Void
    ) {
        let alterations = request.entries.map { entry in
            QuotaAlteration(
                entry.entity.map { QuotaEntity.Part(type: $0.entityType, name: $0.entityName) },
                entry.ops.map { (key: $0.key, value: $0.remove ? nil : $0.value) })
        }
        driver.execute { controller, _ in
            controller.alterQuotas(alterations, validateOnly: request.validateOnly)
        } completion: { outcome in
            var response = AlterClientQuotasResponse()
            for (index, entry) in request.entries.enumerated() {
                let error = outcome.rejection ?? outcome.value?[index]
                response.entries.append(
                    .init(
                        errorCode: error?.code ?? .none, errorMessage: error?.message,
                        entity: entry.entity.map { part in
                            .init(entityType: part.entityType, entityName: part.entityName)
                        }))
            }
            completion(response)
        }
    }
}
