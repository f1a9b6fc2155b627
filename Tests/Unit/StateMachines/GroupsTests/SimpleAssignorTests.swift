import Model
import Testing

@testable import Groups

@Suite("Simple assignor of share groups")
struct SimpleAssignorTests {
    private func id(_ number: UInt64) -> TopicID { TopicID(UUID(high: 1, low: number)) }

    private func topics(_ counts: Int32...) -> PartitionSet {
        PartitionSet(counts.enumerated().map { (id(UInt64($0)), Array(0..<$1)) })
    }

    private func member(
        _ name: Identifier, _ topics: UInt64..., has current: PartitionSet = PartitionSet()
    ) -> AssignableMember {
        AssignableMember(
            id: name, instanceID: nil, rack: nil, topics: Set(topics.map(id)), current: current)
    }

    @Test func `the simple assignor assigns nothing without members, partitions or subscribers`() {
        #expect(SimpleAssignor([], topics(3)).result == [])
        let idle = SimpleAssignor([member("a", 0), member("b")], PartitionSet())
        #expect(idle.result == [PartitionSet(), PartitionSet()])
        #expect(SimpleAssignor([member("a", 1)], topics(3)).result == [PartitionSet()])
    }

    @Test
    func `the simple assignor gives each partition one member if there are enough partitions`() {
        let shares = SimpleAssignor([member("a", 0, 1), member("b", 0, 1)], topics(3, 2)).result
        #expect(shares.map(\.count) == [3, 2])
        #expect(shares[0].intersection(shares[1]).isEmpty)
    }

    @Test
    func `the simple assignor gives members only partitions of the topics that they subscribe to`()
    {
        let shares = SimpleAssignor(
            [member("a", 0), member("b", 1), member("c", 0, 1)], topics(2, 2)
        ).result
        #expect(shares.map(\.count) == [1, 1, 2])
        #expect(shares[0].union(shares[1]).union(shares[2]) == topics(2, 2))
    }

    @Test func `the simple assignor moves only the partitions that a membership change requires`() {
        let all = topics(7)
        func share(_ had: [Identifier: PartitionSet], _ names: Identifier...) -> [Identifier:
            PartitionSet]
        {
            let members = names.map { member($0, 0, has: had[$0] ?? PartitionSet()) }
            let shares = SimpleAssignor(members, all).result
            return Dictionary(uniqueKeysWithValues: zip(names, shares))
        }
        /// Returns true if each member's partitions in `less` are a subset of its partitions in `more`.
        func keeps(_ less: [Identifier: PartitionSet], in more: [Identifier: PartitionSet]) -> Bool
        {
            less.allSatisfy { more[$0.key]?.union($0.value) == more[$0.key] }
        }
        let had = share([:], "a", "b", "c")
        #expect(share(had, "a", "b", "c") == had)
        let more = share(had, "a", "aa", "b", "c")
        #expect(more.values.map(\.count).sorted() == [1, 2, 2, 2])
        #expect(keeps(more.filter { $0.key != "aa" }, in: had))
        #expect(keeps(had.filter { $0.key != "b" }, in: share(had, "a", "c")))
    }

    @Test(arguments: 1...40) func `the simple assignor stays balanced and complete under churn`(
        seed: UInt64
    ) {
        var random = PRNG(seed: seed)
        var members: [AssignableMember] = []
        for round in 0..<12 {
            let count = Int32(1 + random.nextInt(12))
            let all = topics(count)
            if members.count < 2 || random.nextInt(3) > 0 {
                members.append(member("m\(round)", 0))
            } else {
                members.remove(at: random.nextInt(members.count))
            }
            let shares = SimpleAssignor(members, all).result
            let holders = Dictionary(grouping: shares.flatMap(\.keys)) { $0 }.mapValues(\.count)
            let sharing = (members.count + Int(count) - 1) / Int(count)
            #expect(holders.count == Int(count), "each partition is assigned")
            #expect(holders.values.allSatisfy { $0 <= sharing })
            #expect(shares.allSatisfy { !$0.isEmpty }, "every member has a partition")
            let most = sharing * Int(count) / members.count + 1
            #expect(shares.allSatisfy { $0.count <= most })
            members = zip(members, shares).map { member($0.id, 0, has: $1) }
        }
    }
}
