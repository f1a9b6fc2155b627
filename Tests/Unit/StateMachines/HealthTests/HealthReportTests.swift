import Model
import Testing
import TextFormats

@testable import Health

@Suite("The health model")
struct HealthReportTests {
    @Test func `each situation causes exactly its findings`() {
        for situation in Situation.all {
            let found = situation.report.findings.map { "\($0.severity.rawValue) \($0.check)" }
            #expect(found.joined(separator: ", ") == situation.expected, "\(situation.name)")
        }
    }

    @Test func `every check that examines health data has a situation`() {
        let covered = Set(Situation.all.flatMap(\.report.findings).map(\.check))
        #expect(HealthCheck.allCases.filter { !covered.contains($0.rawValue) } == [.noBroker])
    }

    @Test func `the verdict follows from the most severe finding`() {
        let verdicts: [(String, HealthVerdict)] = [
            ("no fault", .healthy), ("a single replica", .healthy),
            ("a broker denies access", .unverified),
            ("the configs of a topic cannot be read", .unverified),
            ("the offsets of a group cannot be read", .unverified),
            ("the quorum may not be described", .unverified),
            ("a controller was not queried", .unverified),
            ("a link probe has timed out", .unverified),
            ("a node has not started its link probes", .unverified),
            ("a killed node", .degraded), ("a voter has a new disk", .degraded),
            ("a full disk", .unavailable), ("lost records", .unavailable),
        ]
        for (name, verdict) in verdicts {
            #expect(Situation.named(name).report.verdict == verdict, "\(name)")
        }
    }

    @Test func `any combination of timeouts makes a healthy cluster only unverified`() {
        let reason = "no response within 2.5 s"
        let timeouts: [(inout ClusterHealthData) -> Void] = [
            { $0.quorum = .unknown(reason: reason) }, { $0.topicsFailure = reason },
            { $0.brokers[0].reachability = .unresponsive(reason: reason) },
            { $0.brokers[1].reachability = .unresponsive(reason: reason) },
            { $0.nodes[BrokerID(3)] = .failed(reason: reason) },
            {
                $0.nodes[BrokerID(4)] = .failed(reason: reason)
                $0.brokers[2].replicaSettingsFailure = reason
            },
        ]
        for combination in 1..<1 << timeouts.count {
            var cluster = ClusterHealthData.healthy
            cluster.useDedicatedController()
            for (bit, apply) in timeouts.enumerated() where combination >> bit & 1 == 1 {
                apply(&cluster)
            }
            #expect(HealthReport(cluster).verdict == .unverified, "\(combination)")
        }
    }

    @Test func `an unverified finding omits the remedies that discard data`() {
        let finding = HealthFinding(
            unverified: .quorumUnknown, "", reason: "", remedies: [.recoverQuorum, .checkSlowDisk])
        #expect(finding.remedies == [.checkSlowDisk])
    }

    @Test func `a cluster without a responding server is unavailable only if no request timed out`()
    {
        let verdicts = [false, true].map {
            HealthVerdict([
                HealthReport.noResponseFinding(hasTimeout: $0, evidence: "", remedy: .checkSlowLink)
            ])
        }
        #expect(verdicts == [.unavailable, .unverified])
    }

    @Test func `a cluster of which nothing was observed is not healthy`() {
        #expect(
            HealthReport(ClusterHealthData(clusterID: "c", now: .none)).verdict == .unverified)
    }

    @Test func `the tolerated failures count only voters and replicas that work`() {
        // Each row has the failures that the quorum, the writes and the committed records survive.
        let rows: [(String, [Int?])] = [
            ("no fault", [1, 1, 2]), ("a killed node", [0, 0, 1]),
            ("a voter has a new disk", [0, 1, 2]), ("a voter does not catch up", [0, 1, 2]),
            ("one of five voters is absent", [1, 1, 2]), ("four voters", [1, 1, 2]),
            ("a dead follower that is not fenced yet", [0, 0, 1]), ("no spare replica", [1, 0, 2]),
            ("two followers cannot reach each other", [0, 1, 2]),
            ("one of five voters cannot reach two followers", [1, 1, 2]),
            ("two pairs of five voters are separated", [0, 1, 2]),
            ("the probes of a node have failed before its restart", [1, 1, 2]),
            ("no eligible replica", [1, 0, 0]), ("no quorum leader", [nil, nil, nil]),
            ("the configs of a topic cannot be read", [1, nil, nil]),
        ]
        for (name, expected) in rows {
            let report = Situation.named(name).report
            let partitions = report.partitionTolerance
            #expect(
                [report.quorumTolerance, partitions?.writes, partitions?.records] == expected,
                "\(name)")
        }
    }

    @Test func `a quorum of three voters tolerates no failure while its leader is stalled`() {
        #expect(Situation.named("the quorum leader is stalled").report.quorumTolerance == 0)
    }

    @Test func `the only remedy for a full metadata directory is a larger disk`() {
        var directory = DirectoryHealthData(path: "/metadata", state: .full)
        directory.isMetadataOnly = true
        var node = NodeHealthData(id: BrokerID(1), now: Timestamp(0))
        node.directories = [directory]
        #expect(NodeHealthData(node.json)?.diskFindings().flatMap(\.remedies) == [.enlargeDisk])
    }

    @Test func `a risk has the date at which it becomes a failure`() {
        for (name, hours) in [
            ("a certificate with 13 days left", 312), ("a disk that fills within hours", 5),
        ] {
            let situation = Situation.named(name)
            let deadline = situation.cluster.now + .hours(Int64(hours))
            let finding = situation.report.findings[0]
            #expect(finding.deadline == deadline && finding.evidence.contains(deadline.iso8601))
        }
    }

    @Test func `the findings name the cause of a problem`() {
        let rows = [
            ("a killed node", "because broker 3 is down or starting"),
            ("a killed node", "One more failure will stop the quorum."),
            ("an unregistered broker", "because broker 3 is not in the cluster"),
            ("a failed directory", "because a log directory of broker 3 has failed"),
            ("a lagging follower", "because broker 3 is running but lags behind"),
            ("the eligible replica is down", "t-0 wait for broker 3"),
            ("wrong advertised addresses", "h:2 belongs to cluster x, broker 2 to c"),
        ]
        for (name, text) in rows {
            let lines = Situation.named(name).report.findings.flatMap(\.lines)
            #expect(lines.contains { $0.contains(text) }, "\(name): \(lines)")
        }
    }

    @Test func `a node's health data survives encoding, and is rejected if a part is malformed`() {
        for node in Situation.all.flatMap(\.cluster.observedNodes) {
            #expect(NodeHealthData(node.json)?.json == node.json)
        }
        for (id, response) in Situation.all.flatMap(\.cluster.nodes) {
            let relayed = NodeResponse.relayed(in: .array([response.json(of: id)]))
            #expect(relayed[id]?.json(of: id) == response.json(of: id))
        }
        let members = ClusterHealthData.healthy[node: 1].json.members ?? []
        let malformed = members.map { member -> (String, JSONValue) in
            (member.name, member.name == "directories" ? .array([.null]) : member.value)
        }
        #expect(NodeHealthData(JSONValue(entries: malformed)) == nil)
    }
}

@Suite("The remedies of the health model")
struct RemedyTests {
    private func remedies(in situation: Situation) -> String {
        situation.report.findings.map(\.remedy).joined(separator: "; ")
    }

    @Test
    func `the first remedy of every finding keeps the data, and a discarding remedy is marked`() {
        for finding in Situation.all.flatMap(\.report.findings) {
            let discards = finding.remedies.map(\.discardsData)
            #expect(discards.first == false, "\(finding.check)")
            #expect(discards == discards.sorted { !$0 && $1 }, "\(finding.check)")
            #expect(finding.lines.dropFirst(2).map { $0.contains("DATA LOSS") } == discards)
        }
    }

    @Test(arguments: [
        (leader: "", other: "", isLost: false),
        (leader: "t-0 offsets 0 to 79", other: "", isLost: false),
        (leader: "t-0 offsets 0 to 79", other: "t-0 offsets 0 to 39", isLost: false),
        (leader: "t-0 offsets 0 to 79", other: "u-0 offsets 0 to 79", isLost: false),
        (
            leader: "t-0 offsets 0 to 99", other: "t-0 offsets 0 to 39, t-0 offsets 40 to 79",
            isLost: true
        ),
    ])
    func `a follower may accept a loss only if all replicas lack its records`(
        damage: (leader: String, other: String, isLost: Bool)
    ) throws {
        var cluster = ClusterHealthData.healthy
        for (number, examples) in [
            (1, damage.leader), (2, "t-0 offsets 0 to 79"), (3, damage.other),
        ]
        where !examples.isEmpty {
            cluster.setAside("missing\t1\t0\t\(examples)", on: Int32(number))
        }
        let finding = try #require(
            cluster.recordFindings.first { $0.problem.hasPrefix("Broker 2") })
        #expect(finding.remedies.contains { $0.discardsData } == damage.isLost)
    }

    @Test func `no loss is accepted while a replica that may have the records does not respond`() {
        var cluster = ClusterHealthData.healthy
        for number: Int32 in 1...2 {
            cluster.setAside("corrupt\t1\t0\tt-0 offsets 1 to 2", on: number)
        }
        cluster.nodes[BrokerID(3)] = nil
        cluster.partition.inSyncReplicas.removeLast()
        let remedies = cluster.recordFindings.map(\.remedy)
        #expect(remedies.count == 2)
        #expect(
            remedies.allSatisfy { $0.hasPrefix("start any stopped") && !$0.contains("accept-loss") }
        )
    }

    @Test func `no remedy that keeps the data runs a destructive command`() {
        let destructive = [
            "delete-records", "type unclean", "recover-quorum", "discard ", "--purge",
            "accept-loss",
            " retention.",
        ]
        for remedy in Situation.all.flatMap(\.report.findings).flatMap(\.remedies)
        where !remedy.discardsData {
            #expect(!destructive.contains(where: remedy.description.contains), "\(remedy)")
        }
    }

    @Test func `a remedy is offered only where it applies`() {
        // Each row has a situation, a text that its remedies contain, and a text that they lack.
        let rows = [
            ("a killed node", "start broker 3", "decommission"),
            ("a killed node", "replace broker 3", "DATA LOSS"),
            ("a broker is restarted", "start broker 3", "replace broker"),
            ("the eligible replica does not respond in time", "check the process", "DATA LOSS"),
            ("a partition has no leader while the quorum is lost", "is running", "DATA LOSS"),
            ("two of three voters run but cannot log in to each other", "start", "DATA LOSS"),
            ("a fenced broker that runs", "node 3 is running", "start broker"),
            ("two running followers lag", "nodes 2, 3 are running", "start broker"),
            ("a frozen leader", "check the process of broker 2", "start broker"),
            ("no quorum leader", "start the controllers", "recover-quorum"),
            ("the machines of two controllers refuse connections", "recover-quorum", "certificate"),
            ("one of two lost controllers may be running", "start or resume", "recover-quorum"),
            ("a request to a leader times out", "--timeout-ms", "restart"),
            ("expired certificates have stopped the quorum", "renew", "recover-quorum"),
            ("the controllers' certificates have stopped the quorum", "renew", "recover-quorum"),
            ("a dedicated controller is stalled", "node 4 is running", "start or resume"),
            ("a stalled controller has stopped the quorum", "node 4 is running", "recover-quorum"),
            ("the network separates all running voters", "firewall", "recover-quorum"),
            ("the probes of the voters that are down fail", "recover-quorum", "firewall"),
            (
                "a broker without the controller role is stalled while the quorum is lost",
                "start the controllers", "node 1 is running"
            ),
            ("a controller has few inodes", "enlarge the file system", "retention"),
            ("file descriptors are exhausted", "open file limit", "max.connections"),
            ("clients find no coordinator", "AddPartitionsToTxn", "DATA LOSS"),
            ("a certificate with 13 days left", "trust store", "DATA LOSS"),
            ("no quorum leader", "metadata log is full or stalled", "retention"),
            ("a full disk", "a single segment needs retention.ms", "local.retention"),
            ("a nearly full disk", "enlarge", "DATA LOSS"),
            ("a full disk of a broker that has failed over", "enlarge", "DATA LOSS"),
            ("a full disk", "lower retention.bytes", "local.retention"),
            ("a full disk with uploaded segments", "local.retention.bytes=1", "lower retention"),
            ("the eligible replica is down", "--election-type unclean", "decommission"),
        ]
        for (name, present, absent) in rows {
            let text = remedies(in: .named(name))
            #expect(text.contains(present) && !text.contains(absent), "\(name): \(text)")
        }
    }

    @Test func `a replacement is not advised without the health data of the nodes`() {
        let situation = Situation("", "") {
            $0.kill(3)
            $0.setISR(1)
            $0.nodes = [:]
        }
        #expect(!remedies(in: situation).contains("replace broker"))
    }

    @Test
    func `a decommission is offered only if another broker in the same rack can take the replicas`()
    {
        let rows: [(rack: Identifier, hasAllTopics: Bool, isOffered: Bool)] = [
            ("a", true, true), ("b", true, false), ("a", false, false),
        ]
        for (rack, hasAllTopics, isOffered) in rows {
            let situation = Situation("", "") {
                $0.kill(3)
                $0.addBroker(4)
                ($0.brokers[2].rack, $0.brokers[3].rack, $0.hasAllTopics) = (
                    "a", rack, hasAllTopics
                )
            }
            #expect(remedies(in: situation).contains("decommission --id 3") == isOffered)
        }
    }
}
