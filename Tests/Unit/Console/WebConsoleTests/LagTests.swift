import Health
import Model
import TestSupport
import Testing

@testable import ClientCore
@testable import ClientRuntime
@testable import Diagnostics
@testable import WebConsole

private let partition = TopicPartition("t", 0)
private let topicID = TopicID(UUID(high: 0, low: 1))

/// Returns the evidence about a group that reads one healthy partition, whose log starts at offset 10.
///
/// Each range runs from the value at the start of the observation to the value at its end.
private func evidence(
    committed: ClosedRange<Int64>, end: ClosedRange<Int64>, stable: Int64? = nil,
    state: String = "Stable"
) -> ExplanationEvidence {
    let node = NodeDescription(
        id: 1, address: ServerAddress(host: "h", port: 1), rack: nil, isFenced: false)
    let member = GroupDescription.Member(
        id: "m", instanceID: nil, clientID: "c", host: "/h", assignment: [partition], epoch: nil,
        target: nil,
        isUpgraded: nil)
    let group = GroupDescription(
        id: "g", isClassic: true, state: state, assignor: "", epoch: nil, targetEpoch: nil,
        members: state == "Empty" ? [] : [member], coordinator: node)
    func sample(at time: Timestamp, committed: Int64, end: Int64) -> ProgressSample {
        var sample = ProgressSample(time: time, highWatermarks: [partition: end])
        sample.stableOffsets = [partition: stable ?? end]
        sample.group = .init(group, kind: .classic)
        sample.group?.offsets = [partition: committed]
        return sample
    }
    let cluster = ClusterDescription(clusterID: "c", controllerID: 1, nodes: [node])
    return ExplanationEvidence(
        snapshot: ClusterSnapshot(cluster: cluster, now: 0), logStartOffsets: [partition: 10],
        first: sample(at: 0, committed: committed.lowerBound, end: end.lowerBound),
        last: sample(at: 7_000, committed: committed.upperBound, end: end.upperBound))
}

@Suite("Consumer lag in the console and in martlet explain")
struct LagTests {
    /// Each row has the evidence, the expected state of the group, and a part of the expected summary.
    private static let groups: [(ExplanationEvidence, Explanation.State, String)] = [
        (evidence(committed: 50...50, end: 50...50), .healthy, "is healthy"),
        (evidence(committed: 20...50, end: 50...90), .healthy, "is healthy"),
        (evidence(committed: 49...49, end: 50...50), .healthy, "is healthy"),
        (evidence(committed: 50...50, end: 50...50, state: "Empty"), .healthy, "is healthy"),
        (evidence(committed: 20...20, end: 50...50), .lagging, "has committed no progress"),
        (evidence(committed: 20...40, end: 50...55), .lagging, "is catching up"),
        (evidence(committed: 20...25, end: 50...90), .lagging, "is falling behind"),
        (evidence(committed: 20...20, end: 50...50, state: "Empty"), .lagging, "has no members"),
        (
            evidence(committed: 5...5, end: 50...50), .lagging,
            "deleted before the group consumed them"
        ),
        (evidence(committed: 30...30, end: 50...50, stable: 30), .lagging, "open transaction"),
        (evidence(committed: 50...50, end: 50...50, stable: 30), .healthy, "is healthy"),
        (evidence(committed: 60...60, end: 50...50), .degraded, "beyond the end of the log"),
        (
            evidence(committed: 20...20, end: 50...50, state: "PreparingRebalance"), .rebalancing,
            "final assignment"
        ),
    ]

    @Test(arguments: groups.indices)
    func `the explain command derives a consumer group's state from its observed progress`(row: Int)
    {
        let (evidence, state, summary) = Self.groups[row]
        let findings =
            ExplanationChecks.partitionFindings(evidence)
            + ExplanationChecks.groupFindings(evidence, group: "g")
        let explanation = Explanation(
            .group("g"), findings: findings, observations: [], unavailableEvidence: [])
        #expect(explanation.state == state)
        #expect(explanation.summary.contains(summary))
    }

    @Test func `the explain command does not report a group as healthy if some data is missing`() {
        let explanation = Explanation(
            .group("g"), findings: [], observations: [], unavailableEvidence: ["offsets"])
        #expect(explanation.state == .unverified)
        #expect(explanation.summary == "Group g shows no problem, but some evidence is missing.")
    }

    @Test func `explain does not blame the application while its coordinator cannot write`() {
        let failure = FailingRequests(
            partition: TopicPartition("__consumer_offsets", 7), operation: .write,
            duration: .seconds(20), cause: "the disk is full")
        for state in ["Stable", "CompletingRebalance"] {
            var found = evidence(committed: 20...20, end: 50...50, state: state)
            var coordinator = NodeHealthData(id: 1, now: 0)
            coordinator.failingRequests = [failure]
            found.snapshot.nodes[1] = .observed(coordinator)
            let own = ExplanationChecks.groupFindings(found, group: "g")
            let explanation = Explanation(
                .group("g"), findings: ExplanationChecks.partitionFindings(found) + own,
                observations: [], unavailableEvidence: [])
            #expect(own.map(\.isAttributedToCluster) == [true])
            #expect(explanation.summary.hasSuffix("keep failing on broker 1."))
        }
    }

    @Test func `explain omits a failed broker that hosts no examined replica`() {
        var found = evidence(committed: 50...50, end: 50...50)
        found.snapshot.reachability = [1: .down(reason: "refused")]
        let all = HealthReport(found.snapshot.healthData).findings
        #expect(all.contains { $0.isOf(.brokerDown) })
        #expect(ExplanationChecks.partitionFindings(found).isEmpty)
    }

    /// Each row has the committed offset, the end offset, the lag, and the first unconsumed offset that still exists.
    private static let offsets: [(Int64, Int64?, Int64?, Int64?)] = [
        (20, 50, 30, 20), (50, 50, 0, nil), (60, 50, 0, nil), (5, 50, 45, 10), (20, nil, nil, nil),
        (-1, 50, nil, nil),
    ]

    @Test(arguments: offsets)
    func `lag is a non-negative number only if the committed and end offsets are known`(
        committed: Int64, end: Int64?, lag: Int64?, firstUnconsumed: Int64?
    ) {
        let topic = Topology.Topic(
            name: "t", id: topicID, isInternal: false,
            partitions: [.init(leader: 1, leaderEpoch: 0, replicas: [1], isr: [1])])
        var (starts, ends) = (PerPartitionNumbers(of: [topic]), PerPartitionNumbers(of: [topic]))
        (starts["t", 0], ends["t", 0]) = (10, end)
        let measured = GroupLag([(partition, committed)], starts: starts, ends: ends)
        #expect(measured.total == lag)
        #expect(measured.behind.first?.offset == firstUnconsumed)
    }

    @Test func `a total is unknown until the leaders of all partitions have responded`() {
        let replica = Topology.Partition(leader: 1, leaderEpoch: 0, replicas: [1], isr: [1])
        let topic = Topology.Topic(
            name: "t", id: topicID, isInternal: false, partitions: [replica, replica])
        var (starts, ends) = (PerPartitionNumbers(of: [topic]), PerPartitionNumbers(of: [topic]))
        (starts["t", 0], starts["t", 1], ends["t", 0]) = (10, 10, 50)
        let committed: [(partition: TopicPartition, offset: Int64)] = [
            (partition, 20), (TopicPartition("t", 1), 20), (TopicPartition("deleted", 0), 20),
        ]
        func totals() -> [Int64?] {
            [
                ends.sum(of: "t"), ends.increase(of: "t", since: starts),
                GroupLag(committed, starts: starts, ends: ends).total,
            ]
        }
        #expect(totals() == [nil, nil, nil])
        ends["t", 1] = 30
        #expect(totals() == [80, 60, 40])
        #expect((Throughput() + Throughput(recordsPerSecond: nil)).recordsPerSecond == nil)
    }
}
