import InternalRecords
import Model
import Testing

@testable import Metadata

@Suite("The indexes and counts of a metadata image")
struct ImageIndexTests {
    private static let names: [Identifier] = ["a", "ab", "abc", "b", "*"]
    private static let principals: [Identifier] = ["User:ann", "User:bob", "User:*"]

    private func pick<Element>(_ choices: [Element], _ random: inout PRNG) -> Element {
        choices[random.nextInt(choices.count)]
    }

    private func rule(_ random: inout PRNG) -> AclBinding {
        AclBinding(
            pick([.allow, .deny], &random), pick(Self.principals, &random),
            pick([.read, .write], &random), on: pick([.topic, .group], &random),
            pick(Self.names, &random), pattern: pick([.literal, .prefixed], &random))
    }

    @Test(arguments: 0..<5 as Range<UInt64>)
    func `the ACL index finds the same ACLs as a scan of all ACLs`(seed: UInt64) throws {
        var (random, image) = (PRNG(seed: seed), MetadataImage())
        for _ in 0..<300 {
            let id = UUID(high: 0, low: UInt64(random.nextInt(30)))
            try image.apply(
                random.nextInt(3) == 0
                    ? .removeAccessControlEntry(.init(id: id))
                    : .accessControlEntry(.init(id, rule(&random))))
            let filter = AclBindingFilter(
                kind: pick([.any, .topic], &random), name: pick(Self.names + [nil], &random),
                pattern: pick(PatternType.allCases, &random),
                principal: pick(Self.principals + [nil], &random))
            var (all, scanned, found): ([AclBinding], [UUID], [UUID]) = ([], [], [])
            image.forEachAcl { id, rule in
                all.append(rule)
                if filter.matches(rule) { scanned.append(id) }
            }
            image.forEachAcl(possiblyMatching: [filter]) {
                if filter.matches($1) { found.append($0) }
            }
            let probe = rule(&random)
            #expect(found == scanned)
            let matching = image.acls(matching: filter)
            #expect(
                matching.count == scanned.count && Set(matching) == Set(all.filter(filter.matches)))
            let runs = matching.indices.count {
                $0 == 0 || matching[$0 - 1].resource != matching[$0].resource
            }
            #expect(runs == Set(matching.map(\.resource)).count)
            #expect(image.aclCount == all.count)
            #expect(image.hasAcl(probe) == all.contains(probe))
        }
        var rebuilt = MetadataImage()
        for record in image.snapshot() { try rebuilt.apply(record) }
        #expect(rebuilt == image)
    }

    @Test func `a filter with a resource name or a principal visits no ACL of others`() throws {
        var image = MetadataImage()
        for number in 0..<200 as Range<UInt64> {
            let rule = AclBinding(.allow, "User:\(number)", .read, on: .topic, "topic-\(number)")
            try image.apply(.accessControlEntry(.init(UUID(high: 0, low: number), rule)))
        }
        var visited: [UInt64] = []
        let filters = [AclBindingFilter(name: "topic-9"), AclBindingFilter(principal: "User:7")]
        image.forEachAcl(possiblyMatching: filters) { id, _ in visited.append(id.low) }
        #expect(visited == [7, 9])
    }

    @Test(arguments: 0..<5 as Range<UInt64>)
    func `the partition counts equal a scan of all partitions`(seed: UInt64) throws {
        var generator = MetadataRecordGenerator(seed: seed)
        for _ in 0..<20 {
            _ = try generator.log(30)
            var all: [PartitionImage] = []
            generator.image.forEachPartition { all.append($2) }
            let counts = generator.image.partitionCounts
            #expect(counts.all == all.count)
            #expect(counts.reassigning == all.count { $0.isReassigning })
            #expect(counts.leaderless == all.count { $0.leader == nil })
            #expect(counts.withoutPreferredLeader == all.count { $0.leader != $0.preferredLeader })
        }
    }

    @Test func `the name of a deleted topic no longer collides with other names`() throws {
        var image = MetadataImage()
        let id = UUID(high: 1, low: 2)
        try image.apply(.topic(TopicRecord(name: "a.b", topicID: id)))
        #expect(image.topicName(collidingWith: "a_b") == "a.b")
        try image.apply(.removeTopic(RemoveTopicRecord(topicID: id)))
        #expect(image.topicName(collidingWith: "a_b") == nil)
    }
}
