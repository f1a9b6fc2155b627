import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("ACL changes")
struct AccessTests {
    private let reading = AccessRule(.allow, "User:ann", .read, on: .topic, "t")
    private let prefixed = AccessRule(
        .deny, "User:ann", .write, on: .topic, "t", pattern: .prefixed)

    private func rules(_ cluster: Cluster) -> Set<AccessRule> {
        var rules: Set<AccessRule> = []
        cluster.image.forEachAccessRule { rules.insert($1) }
        return rules
    }

    @Test func `duplicate ACLs are created once and overlapping filters delete them once`() throws {
        var cluster = Cluster()
        let added = try cluster.controller.createAccessRules([reading, prefixed, reading])
        #expect(added.records.count == 2)
        #expect(cluster.take(added).allSatisfy { $0 == nil })
        #expect(rules(cluster) == [reading, prefixed])
        // Creating an existing ACL writes no record.
        #expect(try cluster.controller.createAccessRules([reading]).records.isEmpty)
        let removed = try cluster.controller.deleteAccessRules([
            AccessFilter(kind: .topic, name: "t", pattern: .literal),
            AccessFilter(operation: .read), AccessFilter(principal: "User:bob"),
        ])
        #expect(removed.records.count == 1)
        #expect(cluster.take(removed) == [[reading], [reading], []])
        #expect(rules(cluster) == [prefixed])
    }

    @Test func `DeleteAcls fails when its filters exceed the limits on matches or comparisons`()
        throws
    {
        var cluster = Cluster()
        let many = (0..<1_000).map { AccessRule(.allow, "User:ann", .read, on: .topic, "t\($0)") }
        _ = cluster.take(try cluster.controller.createAccessRules(many))
        let controller = cluster.controller
        func delete(_ count: Int, _ filter: AccessFilter) throws -> Int {
            try controller.deleteAccessRules(Array(repeating: filter, count: count)).records.count
        }
        let overlapping = Controller.aclMatchesMax / many.count
        #expect(try delete(overlapping, AccessFilter(operation: .read)) == many.count)
        #expect(throws: ControllerError.self) {
            try delete(overlapping + 1, AccessFilter(operation: .read))
        }
        #expect(throws: ControllerError.self) {
            try delete(Controller.aclComparisonsMax / many.count + 1, AccessFilter(kind: .group))
        }
    }

    @Test func `an invalid ACL is rejected without affecting the other ACLs in the request`() throws
    {
        var cluster = Cluster()
        let wrong = [
            AccessRule(.allow, "ann", .read, on: .topic, "t"),
            AccessRule(.allow, "User:ann", .read, on: .any, "t"),
            AccessRule(.allow, "User:ann", .any, on: .topic, "t"),
            AccessRule(.any, "User:ann", .read, on: .topic, "t"),
            AccessRule(.allow, "User:ann", .read, on: .topic, ""),
            AccessRule(.allow, "User:ann", .read, on: .topic, "t", pattern: .match),
            AccessRule(.allow, "User:ann", .alter, on: .cluster, "mine"),
        ]
        let answers = cluster.take(try cluster.controller.createAccessRules(wrong + [reading]))
        #expect(answers.dropLast().allSatisfy { $0?.code == .invalidRequest })
        #expect(answers.last == .some(nil))
        #expect(rules(cluster) == [reading])
    }

    @Test func `an ACL filter selects ACLs according to its pattern type`() {
        let everywhere = AccessRule(.allow, "User:ann", .read, on: .topic, AccessRule.wildcard)
        let match = AccessFilter(kind: .topic, name: "table", pattern: .match)
        #expect(match.matches(everywhere) && match.matches(prefixed) && !match.matches(reading))
        let named = AccessFilter(kind: .topic, name: "t", pattern: .any)
        #expect(named.matches(reading) && named.matches(prefixed) && !named.matches(everywhere))
        let literal = AccessFilter(kind: .topic, name: "t", pattern: .literal)
        #expect(literal.matches(reading) && !literal.matches(prefixed))
    }
}
