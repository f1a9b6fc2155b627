public import InternalRecords
public import Model

extension MetadataImage {
    /// Visits each ACL with its id, in id order. ACLs with codes unknown to this build are skipped.
    public func forEachAcl(_ body: (UUID, AclBinding) -> Void) {
        for (id, record) in accessControl {
            if let rule = AclBinding(record) { body(id, rule) }
        }
    }

    /// Visits, in id order, at least the ACLs that match any of the filters. If each filter specifies a resource name
    /// or a principal, the ACLs of other resources and principals are not visited.
    public func forEachAcl(
        possiblyMatching filters: [AclBindingFilter], _ body: (UUID, AclBinding) -> Void
    ) {
        guard let candidates = aclIndex.candidates(for: filters) else { return forEachAcl(body) }
        for entry in candidates { body(entry.id, entry.rule) }
    }

    /// Returns the ACLs that match a filter. The ACLs of each resource pattern are adjacent.
    public func acls(matching filter: AclBindingFilter) -> [AclBinding] {
        aclIndex.rules(matching: filter)
    }

    /// Returns true if the image has an ACL that equals `rule`.
    public func hasAcl(_ rule: AclBinding) -> Bool {
        aclIndex.entries(of: rule.principal, in: .init(of: rule)).contains { $0.rule == rule }
    }

    /// The number of ACLs that `forEachAcl` visits.
    public var aclCount: Int { aclIndex.count }
}

extension MetadataRecord {
    /// Whether the record adds or removes an ACL.
    public var changesAcls: Bool {
        switch self {
        case .accessControlEntry, .removeAccessControlEntry: true
        default: false
        }
    }

    /// Whether the record sets or removes a dynamic config of `node` or a cluster-wide default.
    public func changesDynamicConfigs(of node: BrokerID) -> Bool {
        guard case .config(let record) = self else { return false }
        return record.resourceType == ConfigResourceKind.broker.rawValue
            && (record.resourceName.isEmpty || record.resourceName == Identifier(node: node))
    }

    /// Whether the record sets or removes a SCRAM credential.
    public var changesCredentials: Bool {
        switch self {
        case .userScramCredential, .removeUserScramCredential: true
        default: false
        }
    }
}

extension AclBinding {
    /// Creates the ACL that a record describes. Returns nil if the record contains an unknown code.
    public init?(_ record: AccessControlEntryRecord) {
        self.init(
            kind: record.resourceType, name: record.resourceName, pattern: record.patternType,
            principal: record.principal, host: record.host, operation: record.operation,
            permission: record.permissionType)
    }
}

extension AccessControlEntryRecord {
    public init(_ id: UUID, _ rule: AclBinding) {
        self.init(
            id: id, resourceType: rule.kind.rawValue, resourceName: rule.name,
            patternType: rule.pattern.rawValue, principal: rule.principal, host: rule.host,
            operation: rule.operation.rawValue, permissionType: rule.permission.rawValue)
    }
}
