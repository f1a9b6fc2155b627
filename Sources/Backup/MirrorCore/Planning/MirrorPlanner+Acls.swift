package import InternalRecords
internal import Metadata
package import Model

/// The decisions about the ACLs that follow the source (decision 0477).
///
/// The applications of a topic that has failed over use this cluster, so the source's ACLs no longer control their
/// access. The mirror removes no ACL that concerns such a topic, and creates no ACL that concerns only such topics.
extension MirrorPlanner {
    /// Returns the ACLs of the source that concern the mirrored topics, the mirror's groups, or a transactional ID.
    package func relevantAcls(among acls: [ClusterMirrorChange.Acl]) -> [ClusterMirrorChange.Acl] {
        let scopes = AclScopes(of: mirror, in: image)
        return acls.filter { acl in
            let scope = scopes.scope(of: acl)
            if acl.resourceType == AclResourceType.topic.rawValue {
                return scope.contains(.mirrored)
            }
            guard scope != .failedOver else { return false }
            if acl.resourceType == AclResourceType.group.rawValue {
                return acl.patternType != PatternType.literal.rawValue || acl.resourceName == "*"
                    || settings.selects(group: acl.resourceName)
            }
            return acl.resourceType == AclResourceType.transactionalID.rawValue
        }
    }

    /// Returns the ALLOW rules that this cluster cannot represent. The mirror omits these rules with a warning. That is
    /// safe, because omitting an ALLOW rule only removes permissions.
    package static func omittedAcls(among acls: [ClusterMirrorChange.Acl])
        -> [ClusterMirrorChange.Acl]
    {
        acls.filter { $0.binding == nil && $0.permissionType == AclPermissionType.allow.rawValue }
    }

    /// Returns the change that gives the mirror these ACLs, or nil if the cluster has exactly these ACLs already. The
    /// controller rejects the change if an ACL that may deny access has an unknown code.
    package func follow(acls all: [ClusterMirrorChange.Acl]) -> ClusterMirrorChange? {
        let acls = all.filter { Self.omittedAcls(among: [$0]).isEmpty }
        let extra = localAcls(missingFrom: acls)
        var missing = Set(acls.compactMap(\.binding))
        image.forEachAcl { missing.remove($1) }
        guard
            extra.contains(where: \.isObsolete) || !missing.isEmpty
                || acls.contains(where: { $0.binding == nil })
        else { return nil }
        var result = change([])
        result.acls = acls + extra.filter { $0.isCopied && !$0.isObsolete }.map { .init($0.rule) }
        return result
    }

    /// Returns a warning if this cluster keeps ACLs of a mirrored topic that the source lacks. After a failback, these
    /// are the ACLs that were revoked while the applications used the other cluster.
    package func warning(aboutAclsMissingFrom acls: [ClusterMirrorChange.Acl]) -> String? {
        let kept = localAcls(missingFrom: acls).filter {
            $0.scope.contains(.mirrored) && !$0.isObsolete
                && ($0.isCopied || $0.rule.kind == .topic)
        }
        guard !kept.isEmpty else { return nil }
        let examples = kept.map { "\($0.rule.principal) on \($0.rule.name)" }
        return
            "This cluster has \(kept.count) ACL(s) for the mirrored topics that the source lacks, for example for "
            + "\(Set(examples).sorted().prefix(3).joined(separator: ", ")). If the source has revoked them, "
            + "remove them here with martlet acls."
    }

    /// An ACL of this cluster that the source lacks.
    private struct LocalAcl {
        let rule: AclBinding
        let scope: AclScope
        /// True if this mirror has created the ACL.
        let isCopied: Bool

        /// True if the mirror removes the ACL.
        var isObsolete: Bool { isCopied && !scope.contains(.failedOver) }
    }

    private func localAcls(missingFrom acls: [ClusterMirrorChange.Acl]) -> [LocalAcl] {
        let (source, scopes) = (Set(acls.compactMap(\.binding)), AclScopes(of: mirror, in: image))
        let copiedIDs = Set(image.mirroredAclIDs(ofMirror: mirror.name))
        var found: [LocalAcl] = []
        image.forEachAcl { id, rule in
            guard !source.contains(rule) else { return }
            let scope = scopes.scope(of: .init(rule))
            found.append(LocalAcl(rule: rule, scope: scope, isCopied: copiedIDs.contains(id)))
        }
        return found
    }
}

/// The scope of an ACL: whether the ACL concerns topics that are still mirrored, topics that have failed over, or both.
private struct AclScope: OptionSet {
    let rawValue: UInt8

    static let mirrored = AclScope(rawValue: 1)
    static let failedOver = AclScope(rawValue: 2)
}

/// The scopes of ACLs in one mirror. The ACL of a topic concerns the topics that it matches. Any other ACL concerns the
/// topics for which its principal has an ACL in this cluster.
private struct AclScopes {
    private static let anyPrincipal: Identifier = "User:*"

    private var topics: [Identifier: AclScope] = [:]
    private var principals: [Identifier: AclScope] = [:]

    init(of mirror: ClusterMirror, in image: MetadataImage) {
        for topic in mirror.topics {
            topics[topic.name] = topic.state.phase.isDetached ? .failedOver : .mirrored
        }
        var found: [Identifier: AclScope] = [:]
        image.forEachAcl { _, rule in
            guard rule.kind == .topic else { return }
            found[rule.principal, default: []].formUnion(scope(of: .init(rule)))
        }
        principals = found
    }

    func scope(of acl: ClusterMirrorChange.Acl) -> AclScope {
        guard acl.resourceType == AclResourceType.topic.rawValue else {
            if acl.principal == Self.anyPrincipal { return AclScope(topics.values) }
            return AclScope([acl.principal, Self.anyPrincipal].compactMap { principals[$0] })
        }
        if acl.patternType == PatternType.prefixed.rawValue {
            return AclScope(topics.filter { $0.key.text.hasPrefix(acl.resourceName.text) }.values)
        }
        // A pattern of an unknown type may match any name.
        let matchesAll = acl.patternType != PatternType.literal.rawValue || acl.resourceName == "*"
        return matchesAll ? AclScope(topics.values) : topics[acl.resourceName] ?? []
    }
}

extension ClusterMirrorChange.Acl {
    package init(_ rule: AclBinding) {
        self.init(
            resourceType: rule.kind.rawValue, resourceName: rule.name,
            patternType: rule.pattern.rawValue, principal: rule.principal, host: rule.host,
            operation: rule.operation.rawValue, permissionType: rule.permission.rawValue)
    }
}
