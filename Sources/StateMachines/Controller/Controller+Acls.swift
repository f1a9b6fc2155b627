internal import InternalRecords
internal import Metadata
public import Model

extension Controller {
    /// Creates ACLs (KIP-140), validating each independently. The response has one entry per ACL: an error, or nil on
    /// success. Creating an ACL that already exists succeeds without a change.
    public mutating func createAcls(
        _ rules: [AclBinding]
    ) throws(ControllerError) -> ControllerResult<[ControllerError?]> {
        var records: [MetadataRecord] = []
        var created: Set<AclBinding> = []
        let errors = rules.map { rule -> ControllerError? in
            if let validationError = Self.validationError(in: rule) {
                return ControllerError(.invalidRequest, validationError)
            }
            // Kafka 4.3 compares a range with the client's address as text, so it would not enforce a DENY rule.
            if rule.host.text.contains("/"), !image.metadataVersion.hasCIDRACLs {
                return ControllerError(
                    .unsupportedVersion,
                    "An ACL for a CIDR range requires metadata.version 4.4-IV1 or later")
            }
            guard !image.hasAcl(rule), created.insert(rule).inserted else { return nil }
            let id = UUID.random { random.next() }
            records.append(.accessControlEntry(AccessControlEntryRecord(id, rule)))
            return nil
        }
        try checkCount(records)
        return ControllerResult(records, errors)
    }

    /// Deletes the ACLs that match each filter and returns them per filter. An ACL that matches several filters is
    /// listed under each.
    public func deleteAcls(
        _ filters: [AclBindingFilter]
    ) throws(ControllerError) -> ControllerResult<[[AclBinding]]> {
        var records: [MetadataRecord] = []
        var removed = [[AclBinding]](repeating: [], count: filters.count)
        let ruleCount = image.aclCount
        guard filters.count * ruleCount <= Self.aclComparisonsMax else {
            throw ControllerError(
                .policyViolation,
                "Matching \(filters.count) filters against \(ruleCount) ACLs would take too long. "
                    + "Send at most \(Self.aclComparisonsMax / ruleCount) filters in one request.")
        }
        var matchCount = 0
        image.forEachAcl(possiblyMatching: filters) { id, rule in
            guard matchCount <= Self.aclMatchesMax else { return }
            let matching = filters.indices.filter { filters[$0].matches(rule) }
            guard !matching.isEmpty else { return }
            matchCount += matching.count
            for index in matching { removed[index].append(rule) }
            records.append(.removeAccessControlEntry(RemoveAccessControlEntryRecord(id: id)))
        }
        try checkCount(records)
        guard matchCount <= Self.aclMatchesMax else {
            throw ControllerError(
                .policyViolation,
                "The filters have more than \(Self.aclMatchesMax) matches in total. "
                    + "Remove overlapping filters from the request.")
        }
        return ControllerResult(records, removed)
    }

    /// The maximum number of comparisons for one DeleteAcls request, computed as its filter count times the ACL count.
    static let aclComparisonsMax = 20_000_000
    /// The maximum total number of ACLs that the filters of one DeleteAcls request may match. The response lists each
    /// match.
    static let aclMatchesMax = 100_000

    private func checkCount(_ records: [MetadataRecord]) throws(ControllerError) {
        guard records.count > recordsMax else { return }
        throw ControllerError(
            .policyViolation,
            "Cannot change more than \(recordsMax) ACLs in a single operation.")
    }

    private static func validationError(in rule: AclBinding) -> String? {
        if rule.kind == .any { return "Invalid resourceType ANY" }
        if rule.pattern != .literal, rule.pattern != .prefixed { return "Invalid patternType" }
        if rule.operation == .any { return "Invalid operation ANY" }
        if rule.permission == .any { return "Invalid permissionType ANY" }
        if rule.name.isEmpty { return "Resource name should not be empty" }
        if rule.kind == .cluster, rule.name != AclResourceType.clusterName {
            return "The only valid name for the CLUSTER resource is "
                + AclResourceType.clusterName.text
        }
        if rule.host.text.contains("/"), CIDRRange(rule.host.text) == nil {
            return "Invalid host pattern: \(rule.host) is not a CIDR range such as 10.0.0.0/8"
        }
        let parts = rule.principal.utf8.split(separator: UInt8(ascii: ":"), maxSplits: 1)
        guard parts.count == 2 else {
            return "Could not parse principal from `\(rule.principal)` (no colon is present "
                + "separating the principal type from the principal name)"
        }
        return nil
    }
}
