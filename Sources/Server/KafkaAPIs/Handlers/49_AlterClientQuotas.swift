internal import Controller
internal import KRaftServer
internal import Metadata
internal import Model
internal import RequestDispatch
internal import WireMessages

/// The handler for AlterClientQuotas (v0 and v1), which sets or removes client quotas (KIP-546). It runs on the active
/// controller.
enum AlterClientQuotasHandler {
    static func handle(
        _ request: AlterClientQuotasRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (AlterClientQuotasResponse) -> Void
    ) {
        var entries = request.entries
        // As in Kafka, the last name counts for an entity type that an entity lists twice.
        for index in entries.indices {
            entries[index].entity = entries[index].entity.lastOfEach(\.entityType)
        }
        let alterations = entries.map { entry in
            QuotaAlteration(
                entry.entity.map { QuotaEntity.Part(type: $0.entityType, name: $0.entityName) },
                entry.ops.map { (key: $0.key, value: $0.remove ? nil : $0.value) })
        }
        driver.execute { controller, _ in
            controller.alterQuotas(alterations, validateOnly: request.validateOnly)
        } completion: { [entries] outcome in
            var response = AlterClientQuotasResponse()
            for (index, entry) in entries.enumerated() {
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
