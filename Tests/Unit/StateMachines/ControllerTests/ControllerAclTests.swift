import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("ACL changes")
struct ControllerAclTests {
    private let reading = AclBinding(.allow, "User:ann", .read, on: .topic, "t")
    private let prefixed = AclBinding(
        .deny, "User:ann", .write, on: .topic, "t", pattern: .prefixed)

    private func rules(_ cluster: ControllerFixture) -> Set<AclBinding> {
        var rules: Set<AclBinding> = []
        cluster.image.forEachAcl { rules.insert($1) }
        return rules
    }

    @Test func `a duplicated ACL is created once, and an ACL matching two filters is deleted once`()
        throws
    {
        var cluster = ControllerFixture()
        let added = try cluster.controller.createAcls([reading, prefixed, reading])
        #expect(added.records.count == 2)
        #expect(cluster.applyResult(added).allSatisfy { $0 == nil })
        #expect(rules(cluster) == [reading, prefixed])
        // Creating an existing ACL writes no record.
        #expect(try cluster.controller.createAcls([reading]).records.isEmpty)
        let removed = try cluster.controller.deleteAcls([
            AclBindingFilter(kind: .topic, name: "t", pattern: .literal),
            AclBindingFilter(operation: .read), AclBindingFilter(principal: "User:bob"),
        ])
        #expect(removed.records.count == 1)
        #expect(cluster.applyResult(removed) == [[reading], [reading], []])
        #expect(rules(cluster) == [prefixed])
    }

    @Test func `DeleteAcls fails when its filters exceed the limits on matches or comparisons`()
        throws
    {
        var cluster = ControllerFixture()
        let many = (0..<1_000).map { AclBinding(.allow, "User:ann", .read, on: .topic, "t\($0)") }
        _ = cluster.applyResult(try cluster.controller.createAcls(many))
        let controller = cluster.controller
        func delete(_ count: Int, _ filter: AclBindingFilter) throws -> Int {
            try controller.deleteAcls(Array(repeating: filter, count: count)).records.count
        }
        let overlapping = Controller.aclMatchesMax / many.count
        #expect(try delete(overlapping, AclBindingFilter(operation: .read)) == many.count)
        #expect(throws: ControllerError.self) {
            try delete(overlapping + 1, AclBindingFilter(operation: .read))
        }
        #expect(throws: ControllerError.self) {
            try delete(
                Controller.aclComparisonsMax / many.count + 1, AclBindingFilter(kind: .group))
        }
    }

    @Test func `an invalid ACL is rejected without affecting the other ACLs in the request`() throws
    {
        var cluster = ControllerFixture()
        let wrong = [
            AclBinding(.allow, "ann", .read, on: .topic, "t"),
            AclBinding(.allow, "User:ann", .read, on: .any, "t"),
            AclBinding(.allow, "User:ann", .any, on: .topic, "t"),
            AclBinding(.any, "User:ann", .read, on: .topic, "t"),
            AclBinding(.allow, "User:ann", .read, on: .topic, ""),
            AclBinding(.allow, "User:ann", .read, on: .topic, "t", pattern: .match),
            AclBinding(.allow, "User:ann", .alter, on: .cluster, "mine"),
        ]
        let responses = cluster.applyResult(try cluster.controller.createAcls(wrong + [reading]))
        #expect(responses.dropLast().allSatisfy { $0?.code == .invalidRequest })
        #expect(responses.last == .some(nil))
        #expect(rules(cluster) == [reading])
    }

    @Test func `an ACL filter selects ACLs according to its pattern type`() {
        let everywhere = AclBinding(.allow, "User:ann", .read, on: .topic, AclBinding.wildcard)
        let match = AclBindingFilter(kind: .topic, name: "table", pattern: .match)
        #expect(match.matches(everywhere) && match.matches(prefixed) && !match.matches(reading))
        let named = AclBindingFilter(kind: .topic, name: "t", pattern: .any)
        #expect(named.matches(reading) && named.matches(prefixed) && !named.matches(everywhere))
        let literal = AclBindingFilter(kind: .topic, name: "t", pattern: .literal)
        #expect(literal.matches(reading) && !literal.matches(prefixed))
    }
}
