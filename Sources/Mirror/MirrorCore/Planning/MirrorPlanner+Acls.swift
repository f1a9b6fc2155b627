internal import Bytes
package import InternalRecords
internal import Metadata
package import Model

/// The methods that decide which of the source cluster's ACLs the mirror copies, and which ACLs it removes from this
/// cluster (docs/design/mirror.md).
///
/// After a topic has failed over, its applications use this cluster, so the source's ACLs no longer control their
/// access. The mirror therefore never removes an ACL that concerns such a topic. It also does not copy an ACL that
/// concerns only topics that have failed over.
extension MirrorPlanner {
    /// Returns the source cluster's ACLs that the mirror copies:
    ///
    /// - The ACLs for the topics and groups that are selected for mirroring, including topics that do not exist yet.
    /// - The ACLs for transactional IDs.
    /// - The DENY rules that restrict a copied ALLOW rule.
    package func relevantAcls(among acls: [ClusterMirrorChange.Acl]) -> [ClusterMirrorChange.Acl] {
        let scopes = AclScopes(of: mirror, in: image)
        // A copied ALLOW rule with a wildcard or a prefix can also grant access to resources that the mirror does not
        // select. The mirror must therefore also copy the DENY rules that restrict such an ALLOW rule.
        let patterns = acls.filter { $0.isAllow && $0.isPattern && isRelevant($0, scopes) }
        return acls.filter { acl in
            isRelevant(acl, scopes)
                || scopes.scope(of: acl) != .failedOver && patterns.contains(where: acl.restricts)
        }
    }

    private func isRelevant(_ acl: ClusterMirrorChange.Acl, _ scopes: AclScopes) -> Bool {
        let scope = scopes.scope(of: acl).subtracting(.unmirrored)
        guard scope != .failedOver else { return false }
        if acl.resourceType == AclResourceType.topic.rawValue {
            return scope.contains(.mirrored)
                || acl.namePrefix.map(settings.maySelectTopic(startingWith:))
                    ?? settings.selects(topic: acl.resourceName)
        }
        if acl.resourceType == AclResourceType.group.rawValue {
            return acl.isPattern || settings.selects(group: acl.resourceName)
        }
        return acl.resourceType == AclResourceType.transactionalID.rawValue
    }

    /// Returns the ALLOW rules that this cluster cannot represent. The mirror omits these rules with a warning. That is
    /// safe, because omitting an ALLOW rule only removes permissions.
    package static func omittedAcls(among acls: [ClusterMirrorChange.Acl])
        -> [ClusterMirrorChange.Acl]
    {
        acls.filter { $0.binding == nil && $0.isAllow }
    }

    /// Returns the metadata change that updates this cluster's copy of the source cluster's ACLs. Returns nil if the
    /// copy is up to date.
    ///
    /// The source cluster may have an ACL that Martlet does not support, for example for a new operation. If that ACL
    /// might deny access, omitting it could grant too much access. This method deliberately keeps such an ACL in the
    /// change. The controller then rejects the whole change, and no ACL is copied.
    ///
    /// - Parameter configs: The configs of the source cluster's topics. When a topic fails over from this cluster to
    ///   the source cluster, the topic's ACLs are recorded in these configs. This method uses that record to detect
    ///   which ACLs the source cluster has deleted since the failover.
    package func follow(
        acls all: [ClusterMirrorChange.Acl], configs: [Identifier: SourceTopicConfigs] = [:]
    ) -> ClusterMirrorChange? {
        let acls = all.filter { Self.omittedAcls(among: [$0]).isEmpty }
        let extra = localAcls(missingFrom: acls, configs)
        var missing = Set(acls.compactMap(\.binding))
        image.forEachAcl { missing.remove($1) }
        guard
            extra.contains(where: \.isObsolete) || !missing.isEmpty
                || acls.contains(where: { $0.binding == nil })
        else { return nil }
        var result = change([])
        result.acls = acls + extra.filter { $0.isCopied && !$0.isObsolete }.map { .init($0.rule) }
        result.revokedAclIDs = extra.filter { $0.isObsolete && !$0.isCopied }.map(\.id)
        return result
    }

    /// Returns a warning if this cluster keeps ACLs for a mirrored topic, and these ACLs do not exist in the source
    /// cluster.
    package func warning(
        aboutAclsMissingFrom acls: [ClusterMirrorChange.Acl],
        configs: [Identifier: SourceTopicConfigs] = [:]
    ) -> String? {
        let kept = localAcls(missingFrom: acls, configs).filter {
            $0.scope.contains(.mirrored) && !$0.isObsolete
                && ($0.isCopied || $0.isRevoked || $0.rule.kind == .topic)
        }
        guard !kept.isEmpty else { return nil }
        let examples = kept.map { "\($0.rule.principal) on \($0.rule.name)" }
        return
            "This cluster has \(kept.count) ACL(s) for the mirrored topics that the source lacks, for example for "
            + "\(Set(examples).sorted().prefix(3).joined(separator: ", ")). If the source has revoked them, "
            + "remove them here with martlet acls."
    }

    /// An ACL of this cluster that the source cluster lacks.
    private struct LocalAcl {
        let id: UUID
        let rule: AclBinding
        let scope: AclScope
        /// True if this mirror has created the ACL.
        let isCopied: Bool
        /// True if the source cluster once had this ACL and has deleted it.
        ///
        /// The mirror can detect such a deletion only during a failback. Suppose that this cluster is A:
        ///
        /// 1. The topics fail over from A to cluster B. B stores a hash of each of their ACLs.
        /// 2. Later, A mirrors the topics back, so B is now the source cluster.
        /// 3. If B has an ACL's hash but not the ACL itself, B has deleted the ACL since the failover.
        let isRevoked: Bool
        /// True if this ACL is a DENY rule that is still needed to restrict an ALLOW rule. If the mirror deleted the
        /// DENY rule and kept the ALLOW rule, clients would gain access.
        var restrictsKeptRule = false

        /// True if the mirror must delete this ACL from the local cluster.
        var isObsolete: Bool {
            !scope.contains(.failedOver) && !restrictsKeptRule
                && (isCopied || isRevoked && !scope.contains(.unmirrored))
        }
    }

    private func localAcls(
        missingFrom acls: [ClusterMirrorChange.Acl], _ configs: [Identifier: SourceTopicConfigs]
    ) -> [LocalAcl] {
        let hashes = failoverAclHashes(in: configs)
        let source = Set(acls.compactMap(\.binding))
        let scopes = AclScopes(of: mirror, in: image, includesUnmirrored: !hashes.isEmpty)
        let copiedIDs = Set(image.mirroredAclIDs(ofMirror: mirror.name))
        var found: [LocalAcl] = []
        image.forEachAcl { id, rule in
            guard !source.contains(rule) else { return }
            let acl = ClusterMirrorChange.Acl(rule)
            // This local ACL is not among the source cluster's ACLs in `acls`. Either the source cluster has deleted
            // the ACL, or `acls` omits it because the mirror does not copy such ACLs. `isRelevant` rules out the second
            // case.
            let isRevoked = hashes.contains(acl.stableHash) && isRelevant(acl, scopes)
            found.append(
                LocalAcl(
                    id: id, rule: rule, scope: scopes.scope(of: acl),
                    isCopied: copiedIDs.contains(id), isRevoked: isRevoked))
        }
        let kept = found.filter { ($0.isCopied || $0.isRevoked) && !$0.isObsolete }
            .map { ClusterMirrorChange.Acl($0.rule) }.filter(\.isAllow)
        for index in found.indices where found[index].rule.permission == .deny {
            let acl = ClusterMirrorChange.Acl(found[index].rule)
            found[index].restrictsKeptRule = kept.contains(where: acl.restricts)
        }
        return found
    }

    // MARK: Failbacks

    /// The maximum total number of hashes that `aclHashes(of:)` returns. A failover stores a hash of each relevant ACL
    /// in a single metadata change. This maximum keeps that change far below the size limit of the metadata log.
    private static let aclHashesMax = 50_000

    /// Returns the hashes of the ACLs that are relevant to each of `topics` in this cluster (docs/design/mirror.md). A
    /// failover stores these hashes. A later failback uses them to detect which ACLs have been deleted since the
    /// failover.
    ///
    /// The result also covers related ACLs of groups and transactional IDs. These ACLs are omitted first if there are
    /// too many hashes (see `aclHashesMax`).
    func aclHashes(of topics: [Identifier]) -> [Identifier: [Int64]] {
        guard !topics.isEmpty else { return [:] }
        typealias Entry = (acl: ClusterMirrorChange.Acl, hash: Int64)
        var (named, patterns): ([Identifier: [Entry]], [Entry]) = ([:], [])
        var byPrincipal: [Identifier: [Int64]] = [:]
        image.forEachAcl { _, rule in
            let acl = ClusterMirrorChange.Acl(rule)
            if rule.kind == .group || rule.kind == .transactionalID {
                byPrincipal[rule.principal, default: []].append(acl.stableHash)
            } else if rule.kind == .topic, acl.isPattern {
                patterns.append((acl, acl.stableHash))
            } else if rule.kind == .topic {
                named[rule.name, default: []].append((acl, acl.stableHash))
            }
        }
        let limit = Self.aclHashesMax / mirror.topics.count
        var result: [Identifier: [Int64]] = [:]
        for topic in topics {
            let matching = named[topic, default: []] + patterns.filter { $0.acl.matches(topic) }
            var hashes = matching.prefix(limit).map(\.hash)
            for principal in Set(matching.map(\.acl.principal) + [AclScopes.anyPrincipal]).sorted()
            {
                hashes += byPrincipal[principal, default: []].prefix(limit - hashes.count)
            }
            result[topic] = hashes
        }
        return result
    }

    /// Returns the hashes of the ACLs that the mirrored topics had at an earlier failover.
    ///
    /// Suppose that a topic failed over from cluster A to cluster B. At that time, B saved a hash of each of the
    /// topic's ACLs. If this mirror now copies the topic from B back to A, this method finds the saved hashes in
    /// `configs`. The result is empty if the mirror copies no topic back to its original cluster.
    private func failoverAclHashes(in configs: [Identifier: SourceTopicConfigs]) -> Set<Int64> {
        Set(
            mirror.topics.flatMap { topic -> [Int64] in
                guard let origin = configs[topic.name]?.mirrorState, origin.phase == .stopped,
                    origin.sourceTopicID == topic.id.uuid
                else { return [] }
                return origin.failoverAclHashes
            })
    }
}

/// The kinds of topics to which an ACL applies: mirrored topics, topics that have failed over, or topics outside the
/// mirror.
private struct AclScope: OptionSet {
    let rawValue: UInt8

    static let mirrored = AclScope(rawValue: 1)
    static let failedOver = AclScope(rawValue: 2)
    /// The ACL applies to a local topic outside the mirror. Internal topics do not count.
    static let unmirrored = AclScope(rawValue: 4)
}

/// A lookup table that indicates whether an ACL concerns mirrored topics, topics that have failed over, or topics
/// outside the mirror.
///
/// A topic ACL concerns the topics that match its resource pattern. Other ACLs, such as group ACLs, name no topic. Such
/// an ACL concerns the topics for which its principal has topic ACLs in this cluster.
private struct AclScopes {
    static let anyPrincipal: Identifier = "User:*"

    private var topics: [Identifier: AclScope] = [:]
    /// The topic names, grouped into mirrored topics, topics that have failed over, and topics outside the mirror. Each
    /// list is sorted, so that a binary search can find the topics that match an ACL's resource pattern.
    private var sortedNames: [(scope: AclScope, names: [String])] = []
    private var principals: [Identifier: AclScope] = [:]

    init(of mirror: ClusterMirror, in image: MetadataImage, includesUnmirrored: Bool = false) {
        if includesUnmirrored {
            var unmirrored: [Identifier: AclScope] = [:]
            image.forEachTopic {
                if !$0.name.text.hasPrefix("__") { unmirrored[$0.name] = .unmirrored }
            }
            topics = unmirrored
        }
        for topic in mirror.topics {
            topics[topic.name] = topic.state.phase.isDetached ? .failedOver : .mirrored
        }
        for scope in [AclScope.mirrored, .failedOver, .unmirrored] {
            let names = topics.compactMap { $0.value == scope ? $0.key.text : nil }
            if !names.isEmpty { sortedNames.append((scope, names.sorted())) }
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
            if acl.principal == Self.anyPrincipal { return AclScope(sortedNames.map(\.scope)) }
            return AclScope([acl.principal, Self.anyPrincipal].compactMap { principals[$0] })
        }
        guard let prefix = acl.namePrefix else { return topics[acl.resourceName] ?? [] }
        // Check whether any name starts with `prefix`. In a sorted list, such names come first among the names that are
        // `>= prefix`. It is therefore enough to test the first name that is `>= prefix`.
        let matching = sortedNames.filter { _, names in
            let index = names.firstIndexAfter { $0 >= prefix }
            return index < names.count && names[index].hasPrefix(prefix)
        }
        return AclScope(matching.map(\.scope))
    }
}

extension ClusterMirrorChange.Acl {
    package init(_ rule: AclBinding) {
        self.init(
            resourceType: rule.kind.rawValue, resourceName: rule.name,
            patternType: rule.pattern.rawValue, principal: rule.principal, host: rule.host,
            operation: rule.operation.rawValue, permissionType: rule.permission.rawValue)
    }

    /// True if the ACL can match more than one name.
    fileprivate var isPattern: Bool {
        patternType != PatternType.literal.rawValue || resourceName == "*"
    }

    fileprivate var isAllow: Bool { permissionType == AclPermissionType.allow.rawValue }

    /// The prefix of the resource names that this ACL matches, or nil if the ACL matches exactly one name. The prefix
    /// is empty for the wildcard `*`. It is also empty for an unknown pattern type, because such an ACL might match any
    /// name.
    fileprivate var namePrefix: String? {
        patternType == PatternType.prefixed.rawValue ? resourceName.text : isPattern ? "" : nil
    }

    fileprivate func matches(_ name: Identifier) -> Bool {
        namePrefix.map(name.text.hasPrefix) ?? (resourceName == name)
    }

    /// Returns true if this ACL may deny a request that the ALLOW rule `allow` permits.
    fileprivate func restricts(_ allow: Self) -> Bool {
        guard !isAllow, resourceType == allow.resourceType,
            principal == allow.principal
                || [principal, allow.principal].contains(AclScopes.anyPrincipal)
        else { return false }
        // Check whether some resource name matches both ACLs. It is sufficient to test each ACL against the literal
        // name or the name prefix of the other ACL.
        return matches(allow.namePrefix.map { Identifier($0) } ?? allow.resourceName)
            || allow.matches(namePrefix.map { Identifier($0) } ?? resourceName)
    }

    /// The 64-bit FNV-1a hash of all fields. Two clusters compare these hashes, so the function must never change.
    fileprivate var stableHash: Int64 {
        var bytes = [resourceType, patternType, operation, permissionType].map(
            UInt8.init(bitPattern:))
        // UTF-8 never contains the byte 0xff, so that byte separates the names.
        for name in [resourceName, principal, host] { bytes += Array(name.text.utf8) + [0xff] }
        return Int64(bitPattern: FNV1a(of: bytes).value)
    }
}
