import Model
import TestSupport
import Testing

@testable import AdminTools
@testable import ClientCore
@testable import ClientRuntime
@testable import ToolKit

@Suite("The reassign-partitions tool")
struct ReassignPartitionsTests {
    private func brokers(_ racks: [Identifier?]) -> [(id: BrokerID, rack: Identifier?)] {
        racks.enumerated().map { (BrokerID(Int32($0)), $1) }
    }

    @Test func `a reassignment plan round-trips through JSON`() throws {
        let text =
            #"{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1,2],"log_dirs":["any","/d"]},"#
            + #"{"topic":"t","partition":10,"replicas":[2],"log_dirs":["any"]}]}"#
        #expect(try ReassignmentPlan(parsing: text, of: "f").json == text)
        let bare = #"{"partitions":[{"topic":"t","partition":3,"replicas":[5]}]}"#
        #expect(
            try ReassignmentPlan(parsing: bare, of: "f").entries
                == [.init(TopicPartition("t", 3), [5], ["any"])])
    }

    @Test(arguments: [
        "[]", "{}", #"{"version":2,"partitions":[]}"#,
        #"{"partitions":[{"topic":"t","partition":0}]}"#,
        #"{"partitions":[{"topic":"t","partition":0,"replicas":[1],"log_dirs":[]}]}"#,
        #"{"partitions":[{"topic":"t","partition":0,"replicas":["x"]}]}"#,
        #"{"partitions":[{"topic":"t","partition":0,"replicas":[1]},{"topic":"t","partition":0,"replicas":[2]}]}"#,
    ])
    func `an invalid reassignment file is rejected`(text: String) {
        #expect(throws: ToolFailure.self) { try ReassignmentPlan(parsing: text, of: "f") }
    }

    @Test func `a generated assignment spreads leaders and followers evenly`() throws {
        let spread = try ReplicaAssignmentGenerator.replicas(
            of: 20, factor: 3, on: brokers([nil, nil, nil, nil, nil]), start: 0)
        #expect(spread.allSatisfy { Set($0).count == 3 })
        for broker in 0..<5 {
            let id = BrokerID(Int32(broker))
            #expect(spread.filter { $0[0] == id }.count == 4)
            #expect((11...13).contains(spread.filter { $0.contains(id) }.count))
        }
        #expect(throws: ToolFailure.self) {
            try ReplicaAssignmentGenerator.replicas(
                of: 1, factor: 3, on: brokers([nil, nil]), start: 0)
        }
    }

    @Test func `a generated assignment puts a partition's replicas on different racks`() throws {
        let racks: [Identifier?] = ["a", "a", "b", "b", "c", "c"]
        let spread = try ReplicaAssignmentGenerator.replicas(
            of: 12, factor: 3, on: brokers(racks), start: 5)
        for replicas in spread {
            #expect(Set(replicas.map { racks[Int($0.rawValue)] }).count == 3)
        }
    }

    @Test func `the reassignment status distinguishes in progress, completed and mismatched`() {
        let entry = ReassignmentPlan.Entry(TopicPartition("t", 0), [1, 2])
        let ongoing = OngoingReassignment(
            partition: TopicPartition("t", 0), replicas: [1, 2, 3], adding: [2], removing: [3])
        #expect(
            ReassignmentExecutor.statusMessage(entry, ongoing, [1, 2, 3])
                == "Reassignment of partition t-0 is still in progress.")
        #expect(
            ReassignmentExecutor.statusMessage(entry, nil, [1, 2])
                == "Reassignment of partition t-0 is completed.")
        #expect(
            ReassignmentExecutor.statusMessage(entry, nil, [2, 1])
                == "There is no active reassignment of partition t-0, but replica set is 2,1 rather "
                + "than 1,2.")
        #expect(
            ReassignPartitionsCommand.lines([ongoing]) == [
                "Current partition reassignments:",
                "t-0: replicas: 1,2,3. adding: 2. removing: 3.",
            ])
    }

    @Test
    func `a reassignment throttles existing replicas as leaders and added replicas as followers`() {
        let plan = ReassignmentPlan([
            .init(TopicPartition("t", 0), [1, 4]), .init(TopicPartition("t", 1), [2, 1]),
            .init(TopicPartition("u", 0), [3]),
        ])
        let before: [TopicPartition: [BrokerID]] = [
            TopicPartition("t", 0): [1, 2], TopicPartition("t", 1): [1, 2],
            TopicPartition("u", 0): [1, 3],
        ]
        let moves = ReassignmentThrottler.moves(plan, before, [:])
        #expect(moves == [.init(partition: TopicPartition("t", 0), sources: [1, 2], targets: [4])])
        let lists = ReassignmentThrottler.replicas(moves)
        #expect(lists.map(\.topic) == ["t"])
        #expect(lists[0].1.leaders == "0:1,0:2")
        #expect(lists[0].1.followers == "0:4")
    }

    @Test func `the replication throttle also covers reassignments already in progress`() {
        let plan = ReassignmentPlan([.init(TopicPartition("t", 1), [3, 2])])
        let ongoing = [
            OngoingReassignment(
                partition: TopicPartition("t", 0), replicas: [3, 2, 1], adding: [3], removing: [1]),
            OngoingReassignment(
                partition: TopicPartition("t", 1), replicas: [4, 1, 2], adding: [4], removing: [1]),
        ]
        let moves = ReassignmentThrottler.moves(
            plan, [TopicPartition("t", 1): [4, 1, 2]],
            Dictionary(uniqueKeysWithValues: ongoing.map { ($0.partition, $0) }))
        let lists = ReassignmentThrottler.replicas(moves)
        #expect(lists.map(\.topic) == ["t"])
        #expect(lists[0].1.leaders == "0:2,0:1,1:1,1:2")
        #expect(lists[0].1.followers == "0:3,1:3")
    }

    @Test func `a negative reassignment throttle means no limit`() throws {
        func rate(_ text: String) throws -> Int64? {
            try ReassignPartitionsCommand.Throttle(
                Arguments(["--throttle", text], flags: ReassignPartitionsCommand.flags)
            ).betweenBrokers
        }
        #expect(try rate("-1") == nil)
        #expect(try rate("0") == 0)
        #expect(try rate("7") == 7)
    }

    @Test func `the delete-records offset file is parsed and invalid entries are rejected`() throws
    {
        let text = #"{"partitions":[{"topic":"t","partition":1,"offset":-1}],"version":1}"#
        let found = try DeleteRecordsCommand.offsets(text, of: "f")
        #expect(found.map(\.partition) == [TopicPartition("t", 1)])
        #expect(found.map(\.before) == [-1])
        for wrong in [
            #"{"partitions":[{"topic":"t","partition":1,"offset":-2}]}"#, "{}",
            #"{"partitions":[{"topic":"t","partition":1}]}"#,
        ] {
            #expect(throws: ToolFailure.self) { try DeleteRecordsCommand.offsets(wrong, of: "f") }
        }
    }
}
