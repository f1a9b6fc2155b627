import Model
import TestSupport
import Testing
import WireMessages

@testable import ClientCore
@testable import ClientRuntime
@testable import ClientTools
@testable import Diagnostics
@testable import Health
@testable import NodeTools
@testable import ToolKit

@Suite("The cluster probe's interpretation of responses")
struct ProbeRoundTests {
    static let connectionError = ClientError.disconnected(peer: "h", cause: "Connection refused")
    static let timeout = ClientError.unresponsive(servers: ["h"], limit: .milliseconds(2_500))

    static let noController = ClientError.rejected(.notLeaderOrFollower, message: nil)

    static func address(_ id: BrokerID) -> ServerAddress { DoctorTests.node(id).address }

    static func cluster(fenced: Set<BrokerID> = []) -> ClusterDescription {
        ClusterDescription(
            clusterID: "c", controllerID: 1,
            nodes: [1, 2, 3].map { DoctorTests.node($0, isFenced: fenced.contains($0)) })
    }

    /// Returns the response of a broker that has had no contact with a controller for six seconds.
    static func staleCluster(from id: BrokerID) -> ClusterDescription {
        var stale = cluster()
        stale.healthReport = BrokerHealthReport(
            brokerID: id, metadataAge: .seconds(6), isMetadataStale: true, metadataOffset: 5,
            metadataDigest: 1, problem: nil)
        return stale
    }

    /// Returns the results of one health check in which three brokers respond, except those in `failures`.
    static func round(
        failures: [BrokerID: ClientError] = [:], fenced: Set<BrokerID> = [],
        quorum: Result<QuorumDescription, ClientError> = .success(
            DoctorTests.quorum([100_000, 99_900, 99_950]))
    ) -> ProbeRound {
        var round = ProbeRound(isControllers: false)
        for id: BrokerID in [1, 2, 3] {
            round.addresses.append(address(id))
            if let error = failures[id] {
                round.clusters[address(id)] = .failure(error)
            } else {
                round.clusters[address(id)] = .success(cluster(fenced: fenced))
                round.quorums[address(id)] = quorum
            }
        }
        return round
    }

    func findings(_ round: ProbeRound, failingFor: Duration = .seconds(2)) throws -> [HealthFinding]
    {
        let durations = Dictionary(uniqueKeysWithValues: round.addresses.map { ($0, failingFor) })
        let snapshot = try #require(round.snapshot(failingFor: durations, now: 100_000))
        return HealthAssessment(.snapshot(snapshot)).all
    }

    @Test func `the cluster health probe reports no problems for a healthy cluster`() throws {
        #expect(try findings(Self.round()) == [])
    }

    @Test func `the health probe reports a lost quorum once and lists the unavailable nodes`()
        throws
    {
        var round = Self.round(
            failures: [2: Self.connectionError, 3: Self.timeout], quorum: .failure(Self.timeout))
        round.clusters[Self.address(1)] = .success(Self.staleCluster(from: 1))
        let found = try findings(round)
        #expect(found.map(\.check) == ["quorum-majority"])
        #expect(found.first?.remedy.contains("nodes 2, 3") == true)
    }

    @Test(arguments: [
        ProbeRoundTests.timeout, .cancelled, .rejected(.requestTimedOut, message: nil),
        .disconnected(peer: "h", cause: "the connection attempt timed out"),
    ])
    func `timeouts alone leave the quorum and the brokers unverified`(error: ClientError) throws {
        let found = try findings(Self.round(failures: [3: error], quorum: .failure(error)))
        #expect(found.map(\.check) == ["silent-broker", "quorum-unknown"])
        #expect(HealthVerdict(found) == .unverified)
    }

    @Test func `a slow active controller is not reported as a lost quorum`() throws {
        var round = ProbeRound(isControllers: true)
        round.addresses = [Self.address(2), Self.address(1)]
        round.clusters = [
            Self.address(2): .success(Self.cluster()), Self.address(1): .failure(Self.timeout),
        ]
        round.quorums[Self.address(2)] = .failure(Self.noController)
        #expect(try !#require(round.snapshot(failingFor: [:], now: 100_000)).isQuorumLost)
    }

    @Test func `the probe's timeouts grow on a slow network, and shrink after a fast round`() {
        var timeouts = ProbeTimeouts()
        timeouts.firstResponseArrived(after: .seconds(3))
        #expect(timeouts.response == .seconds(6))
        timeouts.roundEnded(after: .seconds(9), hasTimeouts: true)
        timeouts.roundEnded(after: .seconds(9), hasTimeouts: false)
        #expect(timeouts.response == .seconds(12))
        for _ in 0..<9 { timeouts.roundEnded(after: .seconds(9), hasTimeouts: true) }
        #expect(timeouts.response == .seconds(30))
        timeouts.roundEnded(after: .milliseconds(10), hasTimeouts: false)
        #expect(timeouts == ProbeTimeouts())
    }

    @Test
    func `the health probe reports a lost quorum if fewer than a majority of voters are fetching`()
        throws
    {
        let round = Self.round(quorum: .success(DoctorTests.quorum([100_000, 94_000, 94_000])))
        #expect(try findings(round).map(\.check) == ["quorum-majority"])
    }

    @Test
    func `doctor reports a lost quorum first and does not suggest listener fixes for dead nodes`()
        throws
    {
        let round = Self.round(
            failures: [2: Self.connectionError, 3: Self.connectionError],
            quorum: .failure(Self.noController))
        let found = HealthReport(
            try #require(round.snapshot(failingFor: [:], now: 100_000)).healthData
        ).problems.filter { !$0.reportsMissingHealthData }
        #expect(found.map(\.check) == ["quorum-majority", "broker-down", "broker-down"])
        #expect(!found.contains { $0.remedy.contains("advertised.listeners") })
    }

    @Test
    func
        `the health probe reports a bad advertised address only if the unreachable broker is alive`()
        throws
    {
        let fetching = Self.round(failures: [2: Self.connectionError])
        #expect(try findings(fetching).map(\.check) == ["advertised-listener"])
        #expect(
            try findings(fetching, failingFor: .milliseconds(50)).map(\.check) == ["broker-down"])
        let dead = Self.round(
            failures: [2: Self.connectionError],
            quorum: .success(DoctorTests.quorum([100_000, 97_000, 99_950])))
        #expect(try findings(dead).map(\.check) == ["broker-down"])
    }

    @Test
    func
        `after quorum loss, doctor says that a broker was fenced before the quorum lost its leader`()
    {
        let snapshot = DoctorTests.snapshot {
            $0.cluster = Self.cluster(fenced: [2])
            $0.quorum = .failure(Self.noController)
        }
        var observed = snapshot.healthData
        observed.brokers[1].reachability = .down(reason: "refused")
        let evidence = HealthReport(observed).findings.filter { $0.isOf(.fencedBroker) }
            .map(\.evidence)
        #expect(evidence == ["the broker was fenced before the quorum lost its leader (h:9092)"])
    }

    @Test
    func `the health probe does not report quorum loss if DescribeQuorum is denied or unsupported`()
        throws
    {
        let errors: [ClientError] = [
            .rejected(.clusterAuthorizationFailed, message: nil),
            .unsupportedVersion(api: "DescribeQuorum", peer: "h"),
        ]
        for error in errors { #expect(try findings(Self.round(quorum: .failure(error))) == []) }
    }

    @Test
    func `the health probe reports a broker cut off from the controller and ignores its metadata`()
        throws
    {
        var round = Self.round(
            fenced: [1], quorum: .success(DoctorTests.quorum([9, 5_000, 5_000], leader: 2)))
        round.clusters[Self.address(1)] = .success(Self.staleCluster(from: 1))
        round.quorums[Self.address(1)] = .failure(Self.timeout)
        #expect(try findings(round).map(\.check) == ["isolated-broker", "fenced-broker"])
    }

    @Test
    func `the health probe waits for a response from an unfenced broker but not from a fenced one`()
    {
        for isFenced in [false, true] {
            var round = Self.round(fenced: isFenced ? [3] : [])
            round.clusters[Self.address(3)] = nil
            round.quorums[Self.address(3)] = nil
            #expect(round.isComplete == isFenced)
        }
    }

    @Test func `doctor lists a lagging replica before the min ISR error that it causes`() {
        let snapshot = DoctorTests.snapshot {
            $0.topics = [DoctorTests.topic(isr: [1, 2], minInSync: 3)]
        }
        let report = DoctorReport(
            findings: HealthReport(snapshot.healthData).findings, examined: [])
        #expect(report.lines[0].hasSuffix("[under-replicated]"))
        #expect(report.lines[3].hasSuffix("[below-min-isr]"))
    }
}

@Suite("The health monitor's reporting")
struct HealthTrackerTests {
    let finding = HealthFinding(
        .error, "check", "Broken.", evidence: "seen", remedy: .keepingData("repair"))

    func at(_ milliseconds: Int64) -> Instant { Instant.zero + .milliseconds(milliseconds) }

    func record(_ assessment: HealthAssessment, at time: Int64, in tracker: inout HealthTracker)
        -> [String]
    {
        tracker.record(assessment, from: at(time), to: at(time + 10))
    }

    @Test
    func
        `the health monitor does not report a failure that is shorter than its confirmation delay`()
    {
        var tracker = HealthTracker(started: .zero)
        let broken = HealthAssessment(suspected: [finding])
        for (time, assessment) in [
            (0, broken), (1_500, broken), (1_800, HealthAssessment()), (2_500, broken),
        ] {
            #expect(record(assessment, at: Int64(time), in: &tracker) == [])
        }
        #expect(tracker.isConfirming)
    }

    @Test func `the health monitor reports timeouts later than other failures`() {
        var tracker = HealthTracker(started: .zero)
        let timeout = HealthFinding(unverified: .silentBroker, "Silent.", reason: "", remedies: [])
        let silent = HealthAssessment(suspected: [timeout])
        for time: Int64 in [0, 5_000] { #expect(record(silent, at: time, in: &tracker) == []) }
        #expect(record(silent, at: 6_000, in: &tracker).first == "warning: Silent. [silent-broker]")
    }

    @Test func `the health monitor reports a persistent failure and its recovery once each`() {
        var tracker = HealthTracker(started: .zero)
        let broken = HealthAssessment(suspected: [finding])
        #expect(record(broken, at: 0, in: &tracker) == [])
        #expect(record(broken, at: 2_000, in: &tracker).first == "warning: Broken. [check]")
        #expect(record(broken, at: 3_000, in: &tracker) == [])
        #expect(
            record(HealthAssessment(), at: 4_000, in: &tracker) == [
                "info: The cluster has recovered."
            ])
        #expect(record(HealthAssessment(), at: 5_000, in: &tracker) == [])
    }

    @Test
    func
        `the health monitor reports unavailable partitions immediately and fenced brokers after a delay`()
    {
        var tracker = HealthTracker(started: .zero)
        #expect(record(HealthAssessment(unavailable: [finding]), at: 0, in: &tracker).count == 3)
        tracker = HealthTracker(started: .zero)
        #expect(record(HealthAssessment(fenced: [finding]), at: 0, in: &tracker) == [])
        #expect(record(HealthAssessment(fenced: [finding]), at: 2_000, in: &tracker).count == 3)
    }

    @Test func `the health monitor checks the topics given on the command line`() throws {
        func watched(_ words: String...) throws -> WatchedTopics {
            WatchedTopics(try Arguments(words, flags: ConsoleConsumer.flags))
        }
        #expect(try watched() == .all)
        #expect(try watched("--topic", "a.b").selection == .named(["a.b"]))
        let isWatched = try watched("--include", "a.*", "--group", "g").makeTopicNameFilter()
        #expect(["ab", "b", "__consumer_offsets"].map(isWatched) == [true, false, true])
    }
}

@Suite("martlet status")
struct StatusReportTests {
    func report(_ change: (inout ClusterSnapshot) -> Void = { _ in }) -> StatusReport {
        StatusReport(snapshot: DoctorTests.snapshot(change), groups: GroupLags())
    }

    @Test
    func `martlet status is degraded and names unserved records until a recovery is confirmed`()
        throws
    {
        let hold = try #require(SetAsideSummary(line: "unconfirmed\t0\t0\t"))
        let stray = try #require(SetAsideSummary(line: "committed\t2\t9\tt-0 (stray-log)"))
        let pending = report { $0.nodes[1] = DoctorTests.healthData(of: 1, setAside: [hold]) }
        #expect(pending.health.verdict == .degraded)
        #expect(pending.health.problems.map(\.check) == ["recovery-unconfirmed"])
        let unserved = report {
            $0.nodes[2] = DoctorTests.healthData(of: 2, setAside: [stray, hold])
        }
        let evidence = try #require(unserved.health.problems.first?.evidence)
        #expect(evidence.hasSuffix("broker 2 has t-0 (stray-log) and 1 more"))
    }

    @Test func `martlet status is unverified if a broker does not return its health data`() {
        let unknown = report {
            $0.nodes[1] = .failed(reason: "timeout")
        }
        #expect(unknown.health.verdict == .unverified)
    }

    @Test func `martlet status counts a dead leader's partition as unavailable after quorum loss`()
    {
        let lost = report {
            $0.quorum = .failure(ProbeRoundTests.noController)
            $0.reachability[1] = .down(reason: "refused")
        }
        let summary =
            "Partitions: 1 total, 0 under-replicated, 0 under min ISR, offline count unknown (stale); "
            + "1 unavailable (leader does not respond)"
        #expect(lost.lines.contains(summary))
    }

    @Test func `martlet status lists a partition as under min ISR only if the findings do`() {
        let rows: [(isr: [BrokerID], state: StatusReport.Partition.State)] = [
            ([1], .underMinISR), ([1, 2], .underReplicated),
        ]
        for (isr, state) in rows {
            let status = report {
                $0.topics = [DoctorTests.topic(isr: isr)]
                $0.reachability[2] = .down(reason: "refused")
            }
            let isReported = status.health.findings.contains { $0.isOf(.belowMinISR) }
            #expect(status.partitions.map(\.state) == [state])
            #expect(isReported == (state == .underMinISR))
        }
    }

    @Test func `martlet status counts a dead voter as inactive even if it fetched recently`() {
        let killed = report { $0.reachability[2] = .down(reason: "refused") }
        #expect(killed.lines[1] == "Quorum: leader 1, epoch 3, 2 of 3 voters active")
        #expect(killed.nodes[1].quorumRole == "absent")
    }

    @Test
    func `the martlet status exit code distinguishes healthy, degraded and unavailable clusters`() {
        #expect(report().health.verdict.exitCode == 0)
        #expect(
            report { $0.topics = [DoctorTests.topic(isr: [1, 2])] }.health.verdict.exitCode == 2)
        #expect(report { $0.topics = [DoctorTests.topic(isr: [1])] }.health.verdict.exitCode == 3)
        #expect(
            report { $0.topics = [DoctorTests.topic(leader: .none, isr: [])] }.health.verdict
                .exitCode == 3)
        #expect(
            report { $0.quorum = .failure(ProbeRoundTests.noController) }.health.verdict.exitCode
                == 3)
    }

    @Test
    func `martlet status shows nodes, under-replicated partitions and groups by descending lag`() {
        let (known, unknown) = (TopicPartition("t", 0), TopicPartition("u", 0))
        var lags = GroupLags(groups: [
            .init(id: "done", state: "Stable", committed: [known: 10]),
            .init(id: "near", state: "Stable", committed: [known: 9, unknown: 1]),
            .init(id: "far", state: "Empty", committed: [known: 3]),
        ])
        lags.computeLags([known: 10])
        let snapshot = DoctorTests.snapshot { $0.topics = [DoctorTests.topic(isr: [1, 2])] }
        #expect(
            StatusReport(snapshot: snapshot, groups: lags).lines.joined(separator: "\n") == """
                Cluster c: degraded
                Quorum: leader 1, epoch 3, 3 of 3 voters active
                Further failures tolerated: 1 for the quorum, 0 for writes to every partition, 1 for committed records

                warning: 1 partition is under-replicated because broker 3 is running but lags behind the partition \
                leaders. [under-replicated]
                    evidence: t-0
                    remedy:   \(Remedy.waitForFollower(3))

                NODE  ADDRESS  STATE  QUORUM    LEADERS  REPLICAS
                1     h:9091   up     leader    1        1
                2     h:9092   up     follower  0        1
                3     h:9093   up     follower  0        1

                Partitions: 1 total, 1 under-replicated, 0 under min ISR, 0 offline
                  PARTITION  STATE             LEADER  REPLICAS  ISR
                  t-0        under-replicated  1       1,2,3     1,2

                Groups: 3 total, 2 lagging
                  GROUP  STATE   LAG
                  far    Empty   7
                  near   Stable  1 + unknown in 1 partitions
                """)
    }
}

@Suite("The events of martlet up")
struct ClusterChangeTrackerTests {
    @Test
    func `martlet up prints the new controller, fenced node and new leader once per failover`() {
        var changes = ClusterChangeTracker()
        #expect(changes.record(DoctorTests.snapshot()) == [])
        let failedOver = DoctorTests.snapshot {
            $0.cluster = ProbeRoundTests.cluster(fenced: [1])
            $0.quorum = .success(DoctorTests.quorum([1, 100_000, 100_000], leader: 2))
            $0.topics = [DoctorTests.topic(leader: 2)]
        }
        #expect(
            changes.record(failedOver) == [
                "controller is now node 2 (epoch 3)", "node 1 is fenced", "leader 1 -> 2: t-0",
            ])
        #expect(changes.record(failedOver) == [])
        #expect(changes.record(DoctorTests.snapshot()).last == "leader 2 -> 1 (preferred): t-0")
    }

    @Test func `martlet up makes a relative --dir absolute and rejects one with a comma`() throws {
        #expect(try LocalClusterLayout.absolutePath("./data/", in: "/a") == "/a/data")
        #expect(try LocalClusterLayout.absolutePath("/b", in: "/a") == "/b")
        #expect(throws: ToolFailure.self) {
            try LocalClusterLayout.absolutePath("data", in: "/a,b")
        }
    }
}
