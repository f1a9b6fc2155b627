import Bytes
import Model
import TestSupport
import Testing

@testable import ClientCore

@Suite("Classic group assignors")
struct AssignorTests {
    func member(
        _ id: Identifier, _ topics: [Identifier] = ["t"], owns: [TopicPartition] = [],
        generation: Int32 = 1, instance: Identifier? = nil, rack: Identifier? = nil
    ) -> MemberSubscription {
        MemberSubscription(
            id: id, instanceID: instance, topics: topics.sorted(), owned: owns.sorted(),
            generation: generation, rack: rack)
    }

    func t(_ numbers: Int32..., topic: Identifier = "t") -> [TopicPartition] {
        numbers.map { TopicPartition(topic, $0) }
    }

    @Test
    func
        `the range assignor assigns contiguous partitions and gives the remainder to the first members`()
    {
        let assignments = Assignor.range.assign(
            [member("b"), member("a", ["t", "u"])], counts: ["t": 5, "u": 2])
        #expect(assignments["a"] == t(0, 1, 2) + t(0, 1, topic: "u"))
        #expect(assignments["b"] == t(3, 4))
    }

    @Test func `the range assignor orders static members by instance ID`() {
        let assignments = Assignor.range.assign(
            [member("a", instance: "2"), member("z", instance: "1"), member("0")],
            counts: ["t": 3])
        #expect(assignments == ["z": t(0), "a": t(1), "0": t(2)])
    }

    @Test func `the round-robin assignor skips members that do not subscribe to a topic`() {
        let assignments = Assignor.roundRobin.assign(
            [member("a", ["t", "u"]), member("b")], counts: ["t": 3, "u": 2])
        #expect(assignments["a"] == t(0, 2) + t(0, 1, topic: "u"))
        #expect(assignments["b"] == t(1))
    }

    @Test func `the sticky assignor moves only the partitions needed for balance`() {
        let assignments = Assignor.sticky.assign(
            [member("a", owns: t(0, 2, 4)), member("b", owns: t(1, 3, 5)), member("c")],
            counts: ["t": 6])
        #expect(assignments.mapValues(\.count) == ["a": 2, "b": 2, "c": 2])
        #expect(Set(assignments["a"] ?? []).isSubset(of: t(0, 2, 4)))
        #expect(Set(assignments["b"] ?? []).isSubset(of: t(1, 3, 5)))
    }

    @Test func `the cooperative assignor does not reassign a partition until its owner revokes it`()
    {
        let members = [member("a", owns: t(0, 1, 2, 3)), member("b")]
        let first = Assignor.cooperativeSticky.assign(members, counts: ["t": 4])
        #expect(first["a"]?.count == 2)
        #expect(first["b"] == [])
        let second = Assignor.cooperativeSticky.assign(
            [member("a", owns: first["a"] ?? [], generation: 2), member("b", generation: 2)],
            counts: ["t": 4])
        #expect(second["a"] == first["a"])
        #expect(second["b"]?.count == 2)
    }

    @Test
    func `a partition claimed by two members goes to the newer generation, or to neither on a tie`()
    {
        let newer = Assignor.sticky.assign(
            [
                member("a", owns: t(0), generation: 1), member("b", owns: t(0), generation: 2),
            ], counts: ["t": 2])
        #expect(newer == ["a": t(1), "b": t(0)])
        let owners = StickyAssignment.owners(of: [member("a", owns: t(0)), member("b", owns: t(0))])
        #expect(owners.isEmpty)
    }

    @Test(arguments: [Assignor.range, .sticky, .cooperativeSticky])
    func `assignors prefer the member's rack while the assignment stays balanced`(
        _ assignor: Assignor
    ) {
        let members = [member("a", rack: "y"), member("b", rack: "x")]
        let racks: [Set<Identifier>] = [["x"], ["x"], ["y", "x"], ["y"]]
        let assignments = assignor.assign(members, counts: ["t": 4], racks: ["t": racks])
        #expect(assignments == ["a": t(2, 3), "b": t(0, 1)])
        let far = assignor.assign(
            members, counts: ["t": 4], racks: ["t": Array(repeating: ["x"], count: 4)])
        #expect(far.mapValues(\.count) == ["a": 2, "b": 2])
    }

    @Test func `the range assignor keeps co-partitioned topics aligned regardless of racks`() {
        let members = [member("a", ["t", "u"], rack: "x"), member("b", ["t", "u"], rack: "y")]
        let assignments = Assignor.range.assign(
            members, counts: ["t": 2, "u": 2], racks: ["t": [["y"], ["x"]], "u": [["x"], ["y"]]])
        #expect(assignments == ["a": t(0) + t(0, topic: "u"), "b": t(1) + t(1, topic: "u")])
        let alike = Assignor.range.assign(
            members, counts: ["t": 2, "u": 2], racks: ["t": [["y"], ["x"]], "u": [["y"], ["x"]]])
        #expect(alike == ["a": t(1) + t(1, topic: "u"), "b": t(0) + t(0, topic: "u")])
    }

    @Test func `assignors assign no partitions for a nonexistent topic`() {
        for assignor in Assignor.allCases {
            #expect(assignor.assign([member("a", ["gone"])], counts: [:]) == ["a": []])
        }
    }

    @Test(arguments: Assignor.allCases, 0..<40 as Range<UInt64>)
    func `assignors assign every partition exactly once for random subscriptions`(
        _ assignor: Assignor, _ seed: UInt64
    ) {
        var random = PRNG(seed: seed)
        let counts = Dictionary(
            uniqueKeysWithValues: (0..<4).map { (Identifier("t\($0)"), Int32(random.nextInt(12))) })
        var members = (0..<1 + random.nextInt(7)).map { number in
            let topics = counts.keys.sorted().filter { _ in random.nextInt(3) > 0 }
            return member(
                "m\(number)", topics, generation: 0,
                rack: random.nextInt(2) == 0 ? nil : "r\(random.nextInt(3))")
        }
        let racks = counts.mapValues { count in
            (0..<count).map { _ -> Set<Identifier> in ["r\(random.nextInt(3))"] }
        }
        // A cooperative assignment needs several rebalances to converge.
        for round in 1...4 {
            let assignments = assignor.assign(members, counts: counts, racks: racks)
            var seen: Set<TopicPartition> = []
            for member in members {
                for partition in assignments[member.id] ?? [] {
                    #expect(seen.insert(partition).inserted, "\(partition) has two owners")
                    #expect(member.topics.contains(partition.topic))
                }
            }
            let all = Set(Assignor.partitions(members, counts))
            if !assignor.isCooperative || round == 4 { #expect(seen == all) }
            members = members.map { member in
                self.member(
                    member.id, member.topics, owns: assignments[member.id] ?? [],
                    generation: Int32(round), rack: member.rack)
            }
        }
    }

    @Test(arguments: 0..<40 as Range<UInt64>)
    func `the sticky assignment is balanced and stable for identical subscriptions`(_ seed: UInt64)
    {
        var random = PRNG(seed: seed)
        let counts: [Identifier: Int32] = [
            "t": Int32(random.nextInt(30)), "u": Int32(random.nextInt(9)),
        ]
        let all = Assignor.partitions([member("x", ["t", "u"])], counts)
        var members = (0..<1 + random.nextInt(6)).map { member("m\($0)", ["t", "u"]) }
        for partition in all where random.nextInt(2) == 0 {
            let index = random.nextInt(members.count)
            let owned = members[index].owned + [partition]
            members[index] = member("m\(index)", ["t", "u"], owns: owned)
        }
        let assignments = Assignor.sticky.assign(members, counts: counts)
        let loads = members.map { assignments[$0.id]?.count ?? 0 }
        #expect((loads.max() ?? 0) - (loads.min() ?? 0) <= 1)
        let settled = members.map {
            member($0.id, $0.topics, owns: assignments[$0.id] ?? [], generation: 2)
        }
        #expect(Assignor.sticky.assign(settled, counts: counts) == assignments)
    }

    // MARK: Consumer protocol encoding

    @Test func `a subscription encoded by the Java consumer is decoded`() throws {
        // Version 1 of a subscription to `foo`, with foo-0 owned and no user data.
        let bytes: [UInt8] =
            [0, 1, 0, 0, 0, 1, 0, 3] + Array("foo".utf8) + [0xFF, 0xFF, 0xFF, 0xFF]
            + [0, 0, 0, 1, 0, 3] + Array("foo".utf8) + [0, 0, 0, 1, 0, 0, 0, 0]
        let read = try ConsumerProtocol.member(
            id: "m", instanceID: nil, metadata: SharedBytes(bytes), assignor: .cooperativeSticky)
        #expect(read.topics == ["foo"])
        #expect(read.owned == [TopicPartition("foo", 0)])
        #expect(read.generation == -1)
    }

    @Test func `an assignment is encoded with the same bytes as in the Java consumer`() {
        let bytes = ConsumerProtocol.assignment(t(0, 1, topic: "foo"))
        #expect(
            bytes.array
                == [0, 3, 0, 0, 0, 1, 0, 3] + Array("foo".utf8)
                + [0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 1, 0xFF, 0xFF, 0xFF, 0xFF])
    }

    @Test(arguments: Assignor.allCases)
    func `a subscription round-trips through the consumer protocol encoding`(_ assignor: Assignor)
        throws
    {
        let owned = t(3, 5) + t(1, topic: "u")
        let bytes = ConsumerProtocol.subscription(
            topics: ["t", "u"], owned: owned, generation: 6, rack: "r", for: assignor)
        let read = try ConsumerProtocol.member(
            id: "m", instanceID: "i", metadata: bytes, assignor: assignor)
        #expect(read.topics == ["t", "u"])
        switch assignor {
        case .range, .roundRobin: #expect(read.owned == [])
        case .sticky, .cooperativeSticky: #expect(read.owned == owned)
        }
        #expect(read.generation == 6)
        #expect(read.rack == "r")
    }

    @Test func `decoding random bytes as a subscription or assignment never traps`() {
        var random = PRNG(seed: 11)
        for _ in 0..<3_000 {
            let bytes = (0..<random.nextInt(60)).map { _ in UInt8(truncatingIfNeeded: random.next())
            }
            for assignor in [Assignor.sticky, .cooperativeSticky] {
                do {
                    _ = try ConsumerProtocol.member(
                        id: "m", instanceID: nil, metadata: SharedBytes(bytes), assignor: assignor)
                    _ = try ConsumerProtocol.partitions(SharedBytes(bytes))
                } catch {
                    // Most inputs throw. The test only requires that none traps.
                    continue
                }
            }
        }
    }
}
