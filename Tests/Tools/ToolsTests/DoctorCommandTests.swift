import Configuration
import Model
import TestSupport
import Testing
import TextFormats

@testable import ClientCore
@testable import ClientRuntime
@testable import Diagnostics
@testable import NodeTools
@testable import ToolKit

@Suite("Cluster checks of martlet doctor")
struct DoctorTests {
    static func node(_ id: BrokerID, isFenced: Bool = false) -> NodeDescription {
        NodeDescription(
            id: id, address: ServerAddress(host: "h", port: UInt16(9090 + id.rawValue)), rack: nil,
            isFenced: isFenced)
    }

    static func voter(_ id: BrokerID, fetched: Timestamp) -> QuorumReplica {
        QuorumReplica(
            id: id, directoryID: DirectoryID(UUID(high: 0, low: 7)), logEndOffset: 5,
            lastFetch: fetched, lastCaughtUp: fetched)
    }

    static func quorum(_ fetches: [Timestamp], leader: BrokerID = 1) -> QuorumDescription {
        QuorumDescription(
            leaderID: leader, leaderEpoch: 3, highWatermark: 5,
            voters: fetches.enumerated().map {
                voter(BrokerID(Int32($0.offset + 1)), fetched: $0.element)
            },
            observers: [], endpoints: [:])
    }

    /// Returns a snapshot of a healthy three-broker cluster with one single-partition topic, modified by `change`.
    static func snapshot(_ change: (inout ClusterSnapshot) -> Void = { _ in }) -> ClusterSnapshot {
        var snapshot = ClusterSnapshot(
            cluster: ClusterDescription(
                clusterID: "c", controllerID: 1, nodes: [node(1), node(2), node(3)]),
            quorum: .success(quorum([100_000, 99_900, 99_950])), now: 100_100)
        snapshot.reachability = [1: .reachable, 2: .reachable, 3: .reachable]
        snapshot.topics = [topic()]
        change(&snapshot)
        return snapshot
    }

    static func topic(
        leader: BrokerID = 1, replicas: [BrokerID] = [1, 2, 3], isr: [BrokerID] = [1, 2, 3],
        eligible: [BrokerID] = [], offline: [BrokerID] = [], minInSync: Int = 2,
        allowsUncleanElection: Bool = false
    ) -> ClusterSnapshot.Topic {
        let partition = PartitionDescription(
            partition: 0, leader: leader, leaderEpoch: 4, replicas: replicas, inSyncReplicas: isr,
            eligibleLeaders: eligible, lastKnownEligibleLeaders: [], offlineReplicas: offline)
        return .init(
            description: TopicDescription(
                name: "t", id: TopicID(UUID(high: 0, low: 1)), isInternal: false,
                partitions: [partition]), minInSync: minInSync,
            allowsUncleanElection: allowsUncleanElection)
    }

    /// Each row has the reporting broker, its summary line, and the state of the topic `t`, which broker 1 leads.
    private static let recordLosses: [(BrokerID, String, Explanation.State)] = [
        (1, "missing\t1\t0\tt-0 offsets 1 to 2", .unavailable),
        (2, "missing\t1\t0\tt-0 offsets 1 to 2", .degraded),
        (1, "missing\t1\t0\tnot-t-0 offsets 1 to 2", .healthy),
        (1, "missing\t2\t0\tu-0 offsets 1 to 2", .degraded),
        (1, "corrupt\t1\t0\tt-0 offsets 1 to 2", .unavailable),
        (2, "corrupt\t1\t0\tt-0 offsets 1 to 2", .degraded),
        (1, "lost\t2\t0\tu-0 (reason), t-0 (reason)", .degraded),
        (3, "committed\t1\t9\tt-0 offsets 1 to 2 (reason)", .degraded),
        (1, "no-loss\t1\t9\tt-0 offsets 1 to 2 (reason)", .healthy),
    ]

    @Test(arguments: recordLosses)
    func `explain applies a finding about missing or set-aside records to the affected partitions`(
        broker: BrokerID, line: String, state: Explanation.State
    ) throws {
        let summary = try #require(SetAsideSummary(line: line[...]))
        let snapshot = Self.snapshot {
            $0.setAsideRecords = [
                BrokerSetAsideRecords(broker: broker, result: .success([summary]))
            ]
        }
        let sample = ProgressSample(time: 0)
        let findings = ExplanationChecks.partitionFindings(
            ExplanationEvidence(snapshot: snapshot, first: sample, last: sample))
        let explanation = Explanation(
            .topic("t"), findings: findings, observations: [], unavailableEvidence: [])
        #expect(explanation.state == state)
    }

    @Test func `doctor reports an error if it cannot list the topics`() {
        let blind = Self.snapshot {
            $0.topics = []
            $0.topicsFailure = .timedOut(
                operation: "listing topics", limit: .seconds(3), cause: nil)
        }
        #expect(checks(blind) == ["error topics-unknown"])
    }

    func checks(_ snapshot: ClusterSnapshot) -> [String] {
        ClusterChecks.findings(snapshot).map { "\($0.severity.rawValue) \($0.check)" }
    }

    @Test func `doctor reports nothing for a healthy cluster`() {
        #expect(checks(Self.snapshot()) == [])
    }

    @Test func `doctor reports advertised addresses that do not reach their brokers`() {
        let found = ClusterChecks.checkListeners(
            Self.snapshot {
                $0.reachability = [
                    1: .advertisedAddressUnreachable(reason: "refused"), 2: .otherCluster("x"),
                    3: .otherNode,
                ]
            })
        let hanging = ClusterChecks.checkListeners(
            Self.snapshot { $0.reachability = [2: .unresponsive(reason: "mute")] })
        #expect(hanging.map(\.check) == ["silent-broker"])
        #expect(hanging[0].remedy.contains("process of broker 2"))
        #expect(found.map(\.check) == Array(repeating: "advertised-listener", count: 3))
        #expect(found[0].evidence == "h:9091: refused")
        #expect(found[1].evidence == "h:9092 belongs to cluster x, broker 2 to c")
    }

    @Test func `doctor reports a fenced broker`() {
        let snapshot = Self.snapshot { snapshot in
            snapshot.cluster = ClusterDescription(
                clusterID: "c", controllerID: 1,
                nodes: [Self.node(1), Self.node(2), Self.node(3, isFenced: true)])
        }
        #expect(checks(snapshot) == ["error fenced-broker"])
    }

    @Test func `doctor reports lagging voters, an even voter count and a lost quorum`() {
        let one = Self.snapshot { $0.quorum = .success(Self.quorum([100_000, 50_000, 99_950])) }
        #expect(checks(one) == ["error quorum-majority"])
        let five = [100_000, 50_000, 99_950, 99_950, 99_950].map { Timestamp($0) }
        #expect(
            checks(Self.snapshot { $0.quorum = .success(Self.quorum(five)) })
                == ["warning quorum-majority"])
        let four = [Timestamp](repeating: 100_000, count: 4)
        #expect(
            checks(Self.snapshot { $0.quorum = .success(Self.quorum(four)) })
                == ["warning quorum-size"])
        let none = Self.snapshot {
            $0.quorum = .failure(.timedOut(operation: "x", limit: .seconds(1), cause: nil))
        }
        #expect(checks(none) == ["error quorum-majority"])
    }

    @Test func `doctor identifies the broker that a leaderless partition is waiting for`() {
        let snapshot = Self.snapshot { snapshot in
            snapshot.cluster = ClusterDescription(
                clusterID: "c", controllerID: 1, nodes: [Self.node(1), Self.node(2)])
            snapshot.topics = [Self.topic(leader: .none, isr: [], eligible: [3], offline: [3])]
        }
        let found = ClusterChecks.checkOfflinePartitions(snapshot)
        #expect(found.map(\.evidence) == ["t-0 wait for broker 3"])
        #expect(
            ClusterChecks.checkOfflinePartitions(
                Self.snapshot { $0.topics = [Self.topic(leader: .none, isr: [], eligible: [])] }
            ).map(\.check) == ["leaderless"])
    }

    @Test func `doctor reports why a replica is out of sync`() {
        func causes(_ change: (inout ClusterSnapshot) -> Void) -> [String] {
            ClusterChecks.checkUnderReplicatedPartitions(
                Self.snapshot {
                    $0.topics = [Self.topic(isr: [1, 2], offline: [3])]
                    change(&$0)
                }
            ).map(\.problem)
        }
        let unregistered = causes {
            $0.cluster = ClusterDescription(
                clusterID: "c", controllerID: 1, nodes: [Self.node(1), Self.node(2)])
        }
        #expect(unregistered.count == 1 && unregistered[0].contains("not in the cluster"))
        let fenced = causes {
            $0.cluster = ClusterDescription(
                clusterID: "c", controllerID: 1,
                nodes: [Self.node(1), Self.node(2), Self.node(3, isFenced: true)])
        }
        #expect(fenced.count == 1 && fenced[0].contains("down or starting"))
        let failed = causes {
            $0.directories = [
                .init(
                    broker: 3,
                    result: .success([
                        LogDirectoryDescription(
                            path: "/d", error: .kafkaStorageError, totalBytes: nil,
                            usableBytes: nil, replicas: [])
                    ]))
            ]
        }
        #expect(failed.count == 1 && failed[0].contains("has failed"))
        let behind = causes { $0.topics = [Self.topic(isr: [1, 2])] }
        #expect(behind.count == 1 && behind[0].contains("lags behind"))
        let arriving = causes {
            $0.topics = [Self.topic(isr: [1, 2])]
            $0.addingReplicas = [TopicPartition("t", 0): [3]]
        }
        #expect(arriving == [], "a replica that a reassignment is adding may lag")
        let stuck = causes {
            $0.addingReplicas = [TopicPartition("t", 0): [3]]
            $0.cluster = ClusterDescription(
                clusterID: "c", controllerID: 1,
                nodes: [Self.node(1), Self.node(2), Self.node(3, isFenced: true)])
        }
        #expect(stuck == fenced, "a reassignment to a fenced broker is reported")
    }

    @Test func `doctor reports an error for a partition below min.insync.replicas`() {
        #expect(
            checks(Self.snapshot { $0.topics = [Self.topic(isr: [1])] })
                == ["warning under-replicated", "warning under-replicated", "error below-min-isr"])
    }

    @Test func `doctor checks replication factor and min ISR against the available replicas`() {
        let snapshot = Self.snapshot { snapshot in
            snapshot.replicationConfigs = [
                .init(broker: 1, settings: ["default.replication.factor": 4]),
                .init(broker: 2, settings: ["default.replication.factor": 3]),
            ]
            snapshot.topics = [Self.topic(replicas: [1], isr: [1], minInSync: 1)]
        }
        #expect(checks(snapshot) == ["error replication-factor", "warning replication-factor"])
        let away = Self.snapshot { snapshot in
            snapshot.cluster = ClusterDescription(
                clusterID: "c", controllerID: 1,
                nodes: [Self.node(1), Self.node(2), Self.node(3, isFenced: true)])
            snapshot.replicationConfigs = [
                .init(broker: 1, settings: ["default.replication.factor": 3])
            ]
        }
        #expect(
            checks(away) == ["error fenced-broker"],
            "a fenced broker counts toward the replication factor")
        #expect(
            checks(Self.snapshot { $0.topics = [Self.topic(minInSync: 3)] })
                == ["warning min-insync-replicas"])
        #expect(
            checks(Self.snapshot { $0.topics = [Self.topic(minInSync: 4)] })
                == ["warning min-insync-replicas"])
    }

    @Test func `doctor warns about topics that allow unclean leader election`() {
        let snapshot = Self.snapshot { $0.topics = [Self.topic(allowsUncleanElection: true)] }
        #expect(checks(snapshot) == ["warning unclean-election"])
    }

    @Test func `doctor reports nearly full disks and failed log directories`() {
        func directory(_ usable: Int64, _ error: ErrorCode = .none) -> LogDirectoryDescription {
            LogDirectoryDescription(
                path: "/d", error: error, totalBytes: 1000, usableBytes: usable, replicas: [])
        }
        let snapshot = Self.snapshot {
            $0.directories = [
                .init(broker: 1, result: .success([directory(500), directory(90), directory(20)])),
                .init(broker: 2, result: .success([directory(500, .kafkaStorageError)])),
                .init(broker: 3, result: .failure(.closed)),
            ]
        }
        #expect(
            checks(snapshot) == [
                "warning disk-space", "error disk-space", "error failed-directory",
            ])
    }

    @Test(arguments: [(25, 1, false), (25, 30, true), (9, 1, true), (30, 200, false)])
    func `doctor ignores a nearly full disk if the free space is ample for the logs`(
        freeGiB: Int64, logGiB: Int64, isReported: Bool
    ) {
        let finding = ClusterChecks.lowDiskSpaceFinding(
            freeGiB << 30, of: 270 << 30, logBytes: Double(logGiB << 30), at: "/d", "broker 1")
        #expect((finding != nil) == isReported)
    }

    @Test func `doctor warns about clock skew`() {
        #expect(checks(Self.snapshot { $0.now = 110_000 }) == ["warning clock-skew"])
        let ahead = Self.snapshot { $0.maxTimestamps = [(TopicPartition("t", 0), 200_000)] }
        #expect(checks(ahead) == ["warning clock-skew"])
    }
}

@Suite("Report of martlet doctor")
struct DoctorReportTests {
    let warning = HealthFinding(.warning, "a", "What.", evidence: "seen", remedy: "do")
    let error = HealthFinding(.error, "b", "Worse.", evidence: "\"seen\"", remedy: "do")
    let note = HealthFinding(.note, "c", "Note.", evidence: "seen", remedy: "nothing")

    func report(_ findings: HealthFinding...) -> DoctorReport {
        DoctorReport(findings: findings, examined: [("brokers", 3)])
    }

    @Test func `the doctor exit code reflects the most severe finding`() {
        #expect(report().exitCode == 0)
        #expect(report(note).exitCode == 0)
        #expect(report(note, warning).exitCode == 2)
        #expect(report(warning, error).exitCode == 3)
    }

    @Test func `the doctor text report lists the most severe finding first`() {
        #expect(
            report(warning, error).lines == [
                "error: Worse. [b]", "    evidence: \"seen\"", "    remedy:   do",
                "warning: What. [a]", "    evidence: seen", "    remedy:   do",
                "Examined 3 brokers: 1 error, 1 warning, 0 notes.",
            ])
    }

    @Test func `the doctor JSON report contains the findings and the number of brokers examined`() {
        #expect(
            report(error).json
                == #"{"examined":{"brokers":3},"findings":[{"severity":"error","check":"b","#
                + #""what":"Worse.","evidence":"\"seen\"","remedy":"do"}]}"#)
    }
}

@Suite("Node configuration checks of martlet doctor")
struct NodeConfigChecksTests {
    func node(_ lines: String...) throws -> NodeConfiguration {
        let common = [
            "process.roles=broker,controller", "node.id=1", "controller.listener.names=CONTROLLER",
            "log.dirs=/d",
        ]
        let text = (common + lines).joined(separator: "\n")
        return try NodeConfiguration.parse(try Properties(parsing: text), hostName: "here")
    }

    @Test func `doctor reports a node that advertises localhost but listens on all interfaces`()
        throws
    {
        let open = try node(
            "listeners=PLAINTEXT://:9092,CONTROLLER://:9093",
            "advertised.listeners=PLAINTEXT://localhost:9092",
            "controller.quorum.voters=1@here:9093")
        #expect(NodeConfigChecks.checkAdvertisedListeners(open).map(\.severity) == [.warning])
        let remote = try node(
            "listeners=PLAINTEXT://:9092,CONTROLLER://:9093",
            "advertised.listeners=PLAINTEXT://localhost:9092",
            "controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093")
        #expect(NodeConfigChecks.checkAdvertisedListeners(remote).map(\.severity) == [.error])
        let local = try node(
            "listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093",
            "controller.quorum.voters=1@localhost:9093")
        #expect(NodeConfigChecks.checkAdvertisedListeners(local) == [])
    }

    @Test func `doctor reports an even voter count and inconsistent replication settings`() throws {
        let even = try node(
            "listeners=PLAINTEXT://:9092,CONTROLLER://:9093",
            "controller.quorum.voters=1@a:9093,2@b:9093", "min.insync.replicas=2",
            "transaction.state.log.min.isr=1")
        #expect(
            NodeConfigChecks.checkReplicaCounts(even).map(\.check) == [
                "quorum-size", "replication-factor",
            ])
    }
}
