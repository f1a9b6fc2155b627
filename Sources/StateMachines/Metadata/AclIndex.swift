internal import Bytes
internal import Model

/// The ACLs of a metadata image, indexed by resource pattern and by principal.
///
/// The index shares its structure between copies, as the image does. Adding, removing or looking up one ACL therefore
/// does not visit the other ACLs.
struct AclIndex: Equatable, Sendable {
    struct Entry: Equatable, Sendable {
        let id: UUID
        let rule: AclBinding
        /// The parsed address range, if the ACL's host uses CIDR notation.
        let network: CIDRRange?
    }

    /// A resource pattern. Patterns are ordered by a hash of the name, because integers compare faster than names.
    struct Resource: Hashable, OrderedKey {
        let kind: AclResourceType
        let pattern: PatternType
        let name: Identifier
        private let nameHash: UInt64

        init(_ kind: AclResourceType, _ pattern: PatternType, _ name: Identifier) {
            (self.kind, self.pattern, self.name) = (kind, pattern, name)
            nameHash = FNV1a(of: name.utf8).value
        }

        init(of rule: AclBinding) { self.init(rule.kind, rule.pattern, rule.name) }

        static func isOrdered(_ a: Self, before b: Self) -> Bool {
            guard a.kind == b.kind else { return a.kind.rawValue < b.kind.rawValue }
            guard a.nameHash == b.nameHash else { return a.nameHash < b.nameHash }
            return (a.pattern.rawValue, a.name) < (b.pattern.rawValue, b.name)
        }
    }

    /// The ACLs of one resource pattern by principal. Each list is sorted by ACL id, and is not empty.
    typealias Principals = PersistentMap<Identifier, [Entry]>

    private var byResource = PersistentMap<Resource, Principals>()
    private var byPrincipal = PersistentMap<Identifier, PersistentSet<Resource>>()
    /// For each resource type, the number of PREFIXED ACLs by the length of the prefix in bytes.
    private var prefixLengths: [AclResourceType: [Int: Int]] = [:]
    private(set) var count = 0

    // MARK: Changes

    mutating func insert(_ rule: AclBinding, id: UUID) {
        let resource = Resource(of: rule)
        let network = rule.host.text.contains("/") ? CIDRRange(rule.host.text) : nil
        var entries = byResource[resource]?[rule.principal] ?? []
        entries.insert(
            Entry(id: id, rule: rule, network: network),
            at: entries.firstIndexAfter { UUID.isOrdered(id, before: $0.id) })
        if !byResource.contains(resource) { byResource[resource] = Principals() }
        byResource.modify(resource) { $0[rule.principal] = entries }
        if !byPrincipal.contains(rule.principal) { byPrincipal[rule.principal] = PersistentSet() }
        byPrincipal.modify(rule.principal) { _ = $0.insert(resource) }
        adjustCounts(of: rule, by: 1)
    }

    /// Removes an ACL that `insert` has added.
    mutating func remove(_ rule: AclBinding, id: UUID) {
        let resource = Resource(of: rule)
        let remaining = entries(of: rule.principal, in: resource).filter { $0.id != id }
        byResource.modify(resource) { $0[rule.principal] = remaining.isEmpty ? nil : remaining }
        adjustCounts(of: rule, by: -1)
        guard remaining.isEmpty else { return }
        if byResource[resource]?.isEmpty == true { byResource.remove(resource) }
        byPrincipal.modify(rule.principal) { _ = $0.remove(resource) }
        if byPrincipal[rule.principal]?.isEmpty == true { byPrincipal.remove(rule.principal) }
    }

    private mutating func adjustCounts(of rule: AclBinding, by difference: Int) {
        count += difference
        guard rule.pattern == .prefixed else { return }
        let length = rule.name.utf8.count
        let total = (prefixLengths[rule.kind]?[length] ?? 0) + difference
        prefixLengths[rule.kind, default: [:]][length] = total == 0 ? nil : total
        if prefixLengths[rule.kind]?.isEmpty == true { prefixLengths[rule.kind] = nil }
    }

    // MARK: Queries

    func principals(of resource: Resource) -> Principals? { byResource[resource] }

    func entries(of principal: Identifier, in resource: Resource) -> [Entry] {
        byResource[resource]?[principal] ?? []
    }

    /// Returns the resource patterns in which the principal has an ACL.
    func resources(of principal: Identifier) -> some Sequence<Resource> {
        (byPrincipal[principal] ?? PersistentSet()).lazyElements
    }

    /// Returns the resource patterns whose ACLs would apply to the named resource, in no particular order.
    func resources(matching kind: AclResourceType, _ name: Identifier) -> [Resource] {
        var found = [Resource(kind, .literal, name), Resource(kind, .literal, AclBinding.wildcard)]
        guard let lengths = prefixLengths[kind] else { return found }
        for length in lengths.keys where length <= name.utf8.count {
            let prefix = Identifier(String(decoding: name.utf8.prefix(length), as: UTF8.self))
            found.append(Resource(kind, .prefixed, prefix))
        }
        return found
    }

    /// Returns the ACLs that have the resource name and the principal of any filter, sorted by ACL id. Returns nil if
    /// a filter specifies neither a resource name nor a principal, because every ACL may match such a filter.
    func candidates(for filters: [AclBindingFilter]) -> [Entry]? {
        struct Selection: Hashable {
            let resource: Resource
            let principal: Identifier?
        }
        var selections: Set<Selection> = []
        var wholePrincipals: Set<Identifier> = []
        for filter in filters {
            if let name = filter.name {
                for resource in resources(selectedBy: filter, name) {
                    selections.insert(Selection(resource: resource, principal: filter.principal))
                }
            } else if let principal = filter.principal {
                guard wholePrincipals.insert(principal).inserted else { continue }
                for resource in resources(of: principal) {
                    selections.insert(Selection(resource: resource, principal: principal))
                }
            } else {
                return nil
            }
        }
        var found: [UUID: Entry] = [:]
        for selection in selections {
            let lists =
                selection.principal.map { [entries(of: $0, in: selection.resource)] }
                ?? byResource[selection.resource]?.values ?? []
            for entry in lists.joined() { found[entry.id] = entry }
        }
        return found.values.sorted { UUID.isOrdered($0.id, before: $1.id) }
    }

    /// Returns the ACLs that match a filter. The ACLs of each resource pattern are adjacent.
    func rules(matching filter: AclBindingFilter) -> [AclBinding] {
        if let entries = candidates(for: [filter]) {
            return entries.map(\.rule).filter(filter.matches).sorted { $0.resource < $1.resource }
        }
        var rules: [AclBinding] = []
        byResource.visit { _, principals in
            principals.visit { _, entries in
                for entry in entries where filter.matches(entry.rule) { rules.append(entry.rule) }
            }
        }
        return rules
    }

    /// Returns the resource patterns that have ACLs and that the filter's resource type and `name` may select.
    private func resources(selectedBy filter: AclBindingFilter, _ name: Identifier) -> [Resource] {
        let kinds = filter.kind == .any ? AclResourceType.allCases : [filter.kind]
        return kinds.flatMap { kind in
            filter.pattern == .match
                ? resources(matching: kind, name)
                : PatternType.allCases.map { Resource(kind, $0, name) }
        }.filter(byResource.contains)
    }
}
