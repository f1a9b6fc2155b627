import Controller
import InternalRecords
import Metadata
import MirrorCore
import Model
import TestSupport
import Testing

/// Tests of the ACLs of a mirror that has the topics `orders` and `stock`.
struct MirrorAclTests {
    private static let movedTopic = AclBinding(.allow, "User:moved", .read, on: .topic, "orders")
    private static let movedGroup = AclBinding(.allow, "User:moved", .read, on: .group, "billing")
    private static let otherTopic = AclBinding(.allow, "User:other", .read, on: .topic, "stock")
    private static let otherGroup = AclBinding(.allow, "User:other", .read, on: .group, "counting")
    private static let allTopics = AclBinding(.allow, "User:audit", .read, on: .topic, "*")
    private static let all = [movedTopic, movedGroup, otherTopic, otherGroup, allTopics]

    private var fixture: MirrorFixture

    init() throws {
        fixture = try MirrorFixture()
        try fixture.start()
        try fixture.discover("stock")
    }

    /// Follows a source with these ACLs, and returns the destination's ACLs and the warning.
    @discardableResult
    private mutating func follow(_ source: [AclBinding]) throws -> (
        acls: Set<AclBinding>, warning: String
    ) {
        let planner = try fixture.planner()
        let relevant = planner.relevantAcls(among: source.map { .init($0) })
        if let change = planner.follow(acls: relevant) { try fixture.submit(change) }
        var found: Set<AclBinding> = []
        fixture.image.forEachAcl { found.insert($1) }
        return (found, planner.warning(aboutAclsMissingFrom: relevant) ?? "")
    }

    @Test mutating func `the source cannot revoke the ACLs of a topic that has failed over`() throws
    {
        try follow(Self.all)
        try fixture.run(.stop)
        let (acls, warning) = try follow([])
        #expect(acls == [Self.movedTopic, Self.movedGroup, Self.allTopics])
        #expect(warning.contains("1 ACL(s)") && warning.contains("User:audit on *"))
    }

    @Test mutating func `the mirror creates no ACL that concerns only failed-over topics`() throws {
        try follow([Self.movedTopic])
        try fixture.run(.stop)
        let added = AclBinding(.allow, "User:new", .read, on: .topic, "ord", pattern: .prefixed)
        let (acls, warning) = try follow(Self.all + [added])
        #expect(acls == Set(Self.all).subtracting([Self.movedGroup]) && warning.isEmpty)
    }

    @Test mutating func `a DENY rule stays as long as the ALLOW rule that it restricts`() throws {
        let denial = AclBinding(.deny, "User:audit", .all, on: .topic, "pii-", pattern: .prefixed)
        try follow([Self.allTopics, denial])
        try fixture.run(.stop)
        #expect(try follow([]).acls == [Self.allTopics, denial])
    }

    /// Returns true if `acls` let a principal read a resource, by the rules of Kafka's `StandardAuthorizer`.
    private func permits(
        _ acls: some Collection<AclBinding>, _ principal: Identifier, _ kind: AclResourceType,
        _ name: Identifier
    ) -> Bool {
        let matching = acls.filter {
            $0.kind == kind && [principal, "User:*"].contains($0.principal)
                && ($0.pattern == .prefixed
                    ? name.text.hasPrefix($0.name.text) : [name, "*"].contains($0.name))
        }
        return !matching.isEmpty && matching.allSatisfy { $0.permission == .allow }
    }

    @Test(arguments: [".*", "orders", "pii-.*", "retry-(a|b)", "re?try-a", "orders|pii-cards"])
    func `no principal may do more than in the source, or less on a selected name`(pattern: String)
        throws
    {
        let names: [Identifier] = [
            "orders", "ord", "o", "pii-", "pii-cards", "pii-x", "retry-", "retry-a", "rtry-a", "r",
            "x",
        ]
        let principals: [Identifier] = ["User:ann", "User:bob", "User:*"]
        var mirrored = self
        mirrored.fixture = try MirrorFixture(["mirror.groups.exclude": "pii-.*"])
        try mirrored.fixture.start()
        let command = ClusterMirrorCommand(topics: [pattern], excludedTopics: ["pii-x"])
        let plan = try mirrored.fixture.planner().start(
            [], for: command, sourceTopics: [], progress: fixture.progress(.init()),
            defaultReplicationFactor: 1,
            now: 0)
        try mirrored.fixture.submit(plan.change)
        let settings = try mirrored.fixture.planner().settings
        var random = PRNG(seed: 1)
        func pick<Element>(_ elements: [Element]) -> Element {
            elements[Int.random(in: elements.indices, using: &random)]
        }
        // Each round replaces the source's ACLs, so the test also covers the removal of copied ACLs.
        for _ in 0..<100 {
            let source = Set(
                (0..<8).map { _ in
                    let name = pick(names + ["*", "*"])
                    return AclBinding(
                        pick([.allow, .allow, .deny]), pick(principals), .read,
                        on: pick([.topic, .topic, .group]), name,
                        pattern: name == "*" ? .literal : pick([.literal, .prefixed]))
                })
            let copied = try mirrored.follow(Array(source)).acls
            var wrong: [String] = []
            for principal in principals {
                for (kind, name) in names.flatMap({ [(AclResourceType.topic, $0), (.group, $0)] }) {
                    let isSelected =
                        kind == .topic
                        ? settings.selects(topic: name) : settings.selects(group: name)
                    let here = permits(copied, principal, kind, name)
                    if here != permits(source, principal, kind, name), here || isSelected {
                        wrong.append("\(principal) on \(kind) \(name)")
                    }
                }
            }
            try #require(wrong.isEmpty, "\(wrong) with \(source)")
        }
    }

    /// Gives this cluster `acls`, fails over its topic `orders`, and returns the configs that a failback reads.
    private mutating func failOver(with acls: [AclBinding]) throws -> SourceTopicConfigs {
        try follow(acls)
        try fixture.run(.stop)
        try fixture.submit(
            fixture.planner().advance(fixture.progress(.init(sharedEndOffset: 0, isAligned: true))))
        var configs = SourceTopicConfigs()
        configs.mirrorState = try fixture.topic().state
        return configs
    }

    @Test
    mutating func
        `a failback removes the ACLs that the other cluster has revoked since its failover`()
        throws
    {
        let unchanged = AclBinding(.allow, "User:kept", .read, on: .topic, "orders")
        let excluded = AclBinding(.allow, "User:moved", .read, on: .group, "excluded")
        let prefix = AclBinding(.allow, "User:prefix", .read, on: .topic, "ord", pattern: .prefixed)
        let neverCopied = AclBinding(.allow, "User:local", .read, on: .topic, "orders")
        let copied = Self.all + [unchanged, excluded, prefix]
        var origin = try failOver(with: copied)

        // The former source has all ACLs, and fails back `orders` but not `stock`.
        var former = try MirrorFixture(["mirror.groups.exclude": "excluded"])
        let topics = former.controller.createTopics(
            [NewTopic(name: "orders", partitions: 1), NewTopic(name: "stock", partitions: 1)],
            validateOnly: false)
        try former.apply(topics)
        let creation = try former.controller.createAcls(copied + [neverCopied])
        try former.apply(creation)
        try former.start()
        origin.mirrorState?.sourceTopicID = try former.topic().id.uuid
        let (source, configs) = (
            [ClusterMirrorChange.Acl(unchanged)], ["orders" as Identifier: origin]
        )
        try former.submit(former.planner().follow(acls: source, configs: configs))

        var removed = Set(copied + [neverCopied])
        former.image.forEachAcl { removed.remove($1) }
        #expect(removed == [Self.movedTopic, Self.movedGroup, prefix])
        let warning = try former.planner().warning(aboutAclsMissingFrom: source, configs: configs)
        #expect(warning?.contains("for User:audit on *, User:local on orders.") == true)
    }

    @Test mutating func `a local ACL of a mirrored topic that the source lacks causes a warning`()
        throws
    {
        let unrelated = AclBinding(.allow, "User:local", .read, on: .topic, "local")
        let creation = try fixture.controller.createAcls([
            Self.movedTopic, Self.otherTopic, unrelated,
        ])
        try fixture.apply(creation)
        let (acls, warning) = try follow([Self.otherTopic])
        #expect(acls.count == 3 && warning.contains("1 ACL(s)"))
        #expect(warning.contains("User:moved on orders"))
    }
}
