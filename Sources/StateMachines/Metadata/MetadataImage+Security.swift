internal import InternalRecords
internal import Model

/// Replay of ACLs, SCRAM credentials, quotas and delegation tokens. The image stores their contents without
/// interpreting them, so that nothing is lost for the modules that do.
extension MetadataImage {
    mutating func applySecurity(_ record: MetadataRecord) -> MetadataChange {
        switch record {
        case .accessControlEntry(let record):
            removeAcl(record.id)
            accessControl[record.id] = record
            if let rule = AclBinding(record) { aclIndex.insert(rule, id: record.id) }
            return .accessControl
        case .removeAccessControlEntry(let record):
            removeAcl(record.id)
            return .accessControl
        case .userScramCredential(let record):
            let key = ScramCredentialKey(user: record.name, mechanism: record.mechanism)
            scramCredentials[key] = record
            return .scramCredentials
        case .removeUserScramCredential(let record):
            scramCredentials.remove(
                ScramCredentialKey(user: record.name, mechanism: record.mechanism))
            return .scramCredentials
        case .clientQuota(let record): return apply(record)
        case .delegationToken(let record):
            delegationTokens[record.tokenID] = record
            return .delegationTokens
        case .removeDelegationToken(let record):
            delegationTokens.remove(record.tokenID)
            return .delegationTokens
        default: preconditionFailure("expected an ACL, SCRAM, quota or delegation token record")
        }
    }

    private mutating func removeAcl(_ id: UUID) {
        guard let rule = accessControl.remove(id).flatMap({ AclBinding($0) }) else { return }
        aclIndex.remove(rule, id: id)
    }

    private mutating func apply(_ record: ClientQuotaRecord) -> MetadataChange {
        let entity = QuotaEntity(
            record.entity.map { QuotaEntity.Part(type: $0.entityType, name: $0.entityName) })
        if quotas[entity] == nil { quotas[entity] = [:] }
        let isEmpty = quotas.modify(entity) { limits in
            limits[record.key] = record.remove ? nil : record.value
            return limits.isEmpty
        }
        if isEmpty == true { quotas.remove(entity) }
        return .quotas
    }
}
