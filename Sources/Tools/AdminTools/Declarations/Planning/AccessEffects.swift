internal import Metadata
internal import Model

/// The effect of a plan's ACL changes on what each principal may do. The nodes' own `Authorizer` makes every decision,
/// once with the current ACLs and once with the planned ACLs.
///
/// The sets of resources, principals and hosts are infinite, but the ACLs distinguish only a few classes of each. This
/// type evaluates one example of each class.
struct AccessEffects {
    /// An example of the principals and hosts that no ACL names.
    private static let unnamed: Identifier = ""
    private static let clusterResource = AclBinding.ResourcePattern(
        kind: .cluster, name: AclResourceType.clusterName, pattern: .literal)
    /// The operations that `martlet apply` needs on the cluster, and on the declared topics.
    private static let clusterOperations: [AclOperation] = [
        .describe, .describeConfigs, .alter, .alterConfigs,
    ]
    private static let topicOperations = clusterOperations + [.create]

    private let cluster: ObservedCluster
    /// The ACLs that exist before or after the plan.
    private let acls: Set<AclBinding>
    private let before: Authorizer
    private let after: Authorizer

    init(of changes: [ResourceChange], on cluster: ObservedCluster) {
        let current = cluster.acls
        var planned = Set(current)
        for case .createAcl(let acl) in changes { planned.insert(acl) }
        for case .deleteAcl(let acl) in changes { planned.remove(acl) }
        let settings = Authorizer.Settings(
            superUsers: cluster.security.superUsers ?? [],
            allowsEveryoneIfNoAclFound: cluster.security.mayAllowEveryone)
        self.cluster = cluster
        acls = planned.union(current)
        before = Authorizer(settings, current)
        after = Authorizer(settings, Array(planned))
    }

    // MARK: Resources without ACLs

    /// The resources that lose their last ACL, so that `allow.everyone.if.no.acl.found` opens them to every user.
    var openedResources: [AclBinding.ResourcePattern] { resources(openIn: after, closedIn: before) }

    /// The resources that get their first ACL, so that `allow.everyone.if.no.acl.found` no longer applies to them.
    var closedResources: [AclBinding.ResourcePattern] { resources(openIn: before, closedIn: after) }

    private func resources(openIn open: Authorizer, closedIn closed: Authorizer)
        -> [AclBinding.ResourcePattern]
    {
        Set(acls.map(\.resource)).sorted().filter { resource in
            let name = Self.exampleName(of: resource)
            return open.allowsByDefault(.describe, resource.kind, name)
                && !closed.allowsByDefault(.describe, resource.kind, name)
        }
    }

    /// Returns a name that matches `resource`, and that matches no more specific pattern.
    private static func exampleName(of resource: AclBinding.ResourcePattern) -> Identifier {
        resource.pattern == .prefixed ? Identifier(resource.name.text + "\0") : resource.name
    }

    // MARK: Lockouts

    /// Returns a description of each right that this client loses and that a later run for `topics` can need.
    func clientLockouts(managing topics: [Identifier]) -> [String] {
        let principal = StrimziNames.principal(of: cluster.client.user)
        let hosts = exampleHosts(for: principal)
        let resources =
            [Self.clusterResource]
            + topics.map { AclBinding.ResourcePattern(kind: .topic, name: $0, pattern: .literal) }
        return resources.compactMap { resource in
            let needed = resource.kind == .cluster ? Self.clusterOperations : Self.topicOperations
            let lost = needed.filter { loses(principal, $0, on: resource, from: hosts) }
            guard !lost.isEmpty else { return nil }
            let names = lost.map { StrimziNames.name(of: $0, in: StrimziNames.operations) }
            return "this command logs in as \(principal), which loses "
                + "\(names.joined(separator: ", ")) on \(ResourceChange.text(of: resource))"
        }
    }

    /// A description of each principal that can belong to a node and that loses CLUSTER_ACTION.
    var nodeLockouts: [String] {
        let named = Set(acls.filter { $0.kind == .cluster }.map(\.principal))
            .subtracting([AclBinding.wildcardPrincipal])
        let locked = (named.sorted() + [Self.unnamed]).filter {
            cluster.mayBeNode($0)
                && loses($0, .clusterAction, on: Self.clusterResource, from: exampleHosts(for: $0))
        }
        return locked.map {
            "the nodes may log in as \($0 == Self.unnamed ? "a user without ACLs" : $0.text), which "
                + "loses ClusterAction on the cluster"
        }
    }

    private func loses(
        _ principal: Identifier, _ operation: AclOperation, on resource: AclBinding.ResourcePattern,
        from hosts: Set<Identifier>
    ) -> Bool {
        hosts.contains {
            before.allows(principal, from: $0, to: operation, resource.kind, resource.name)
                && !after.allows(principal, from: $0, to: operation, resource.kind, resource.name)
        }
    }

    /// Returns an example of each class of hosts that the ACLs of `principal` distinguish. The address from which the
    /// brokers see a client is unknown, so a loss at any host counts.
    ///
    /// A CIDR range has two examples. Its address also matches the ranges that enclose it. Its text matches only the
    /// range itself, and represents the addresses outside all smaller ranges.
    private func exampleHosts(for principal: Identifier) -> Set<Identifier> {
        var hosts: Set = [Self.unnamed]
        for acl in acls where [principal, AclBinding.wildcardPrincipal].contains(acl.principal) {
            hosts.formUnion([acl.host, Identifier(String(acl.host.text.prefix { $0 != "/" }))])
        }
        return hosts
    }
}
