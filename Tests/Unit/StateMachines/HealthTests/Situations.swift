import Model
import TextFormats

@testable import Health

/// At least one situation for each check of the health model.
extension Situation {
    static let all = [
        brokers, quorums, controllers, disks, partitions, clients, settings, records, remote,
        mirrors, links, stalls,
    ].flatMap { $0 }

    static func named(_ name: String) -> Situation {
        all.first { $0.name == name } ?? Situation("", "") { _ in }
    }

    private static let brokers: [Situation] = [
        Situation("no fault", "") { _ in },
        Situation(
            "a killed node",
            "warning fenced-broker, warning quorum-majority, warning under-replicated"
        ) { $0.kill(3) },
        Situation("a fenced broker that runs", "warning fenced-broker, warning under-replicated") {
            $0.fence(3, .reachable)
        },
        Situation("a request to a leader times out", "warning silent-broker") {
            $0.brokers[0].reachability = .unresponsive(reason: "no response")
        },
        Situation(
            "a frozen leader",
            "error silent-broker, error leader-unreachable, warning quorum-majority"
        ) {
            $0.partition.leader = BrokerID(2)
            $0.brokers[1].reachability = .unresponsive(reason: "no response")
            $0.setVoters(lastFetches: [100_000, 94_000, 100_000])
        },
        Situation(
            "a dead follower that is not fenced yet",
            "error broker-down, warning quorum-majority, warning stalled-follower"
        ) { $0.brokers[1].reachability = .down(reason: "refused") },
        Situation(
            "wrong advertised addresses",
            "error advertised-listener, error advertised-listener, error advertised-listener"
        ) {
            $0.brokers[0].reachability = .advertisedAddressUnreachable(reason: "refused")
            $0.brokers[1].reachability = .otherCluster("x")
            $0.brokers[2].reachability = .otherNode
        },
        Situation("a broker that cannot reach its own address", "error advertised-listener") {
            guard case .observed(var node)? = $0.nodes[BrokerID(1)] else { return }
            node.advertisedAddressFailure = "refused"
            $0.nodes[BrokerID(1)] = NodeResponse(healthData: node.json, of: node.id)
        },
        Situation("an isolated broker", "error isolated-broker") {
            $0.brokers[1].isIsolated = true
        },
        Situation("a stalled disk of a broker that has failed over", "warning broker-not-ready") {
            ($0.brokers[0].problem, $0.partition.leader) = ("stalled", BrokerID(2))
        },
        Situation("a stalled disk", "error broker-not-ready") { $0.brokers[1].problem = "stalled" },
        Situation("two leaders observe one slow disk", "warning slow-replica") {
            for id in [BrokerID(1), BrokerID(3)] {
                guard case .observed(var node)? = $0.nodes[id] else { continue }
                node.slowReplicas = [
                    .init(
                        broker: BrokerID(2), path: "/data", latency: .seconds(1), reference: .zero)
                ]
                $0.nodes[id] = .observed(node)
            }
        },
        Situation("a replica that cannot be rebuilt", "warning outdated-replica") {
            guard case .observed(var node)? = $0.nodes[BrokerID(1)] else { return }
            node.outdatedReplicas = [
                OutdatedReplica(partition: TopicPartition("orders", 0), obstacle: "no space")
            ]
            $0.nodes[BrokerID(1)] = NodeResponse(healthData: node.json, of: node.id)
        },
        Situation("a duplicate", "error duplicate-broker-id") {
            $0.brokers[1].duplicateAddress = "x"
        },
        Situation("a skewed clock", "note clock-skew") { $0.now = Timestamp(110_000) },
        Situation("the clocks of two nodes differ", "warning clock-skew") {
            $0[node: 2].now = Timestamp(7_300_000)
        },
        Situation(
            "a broker is restarted",
            "warning fenced-broker, warning quorum-majority, warning under-replicated"
        ) {
            $0.kill(3)
            $0[node: 1].shutDownBrokers = [BrokerID(3)]
        },
        Situation("future timestamps", "note clock-skew") {
            $0.maxTimestamps = [($0.partition.name, Timestamp(200_000))]
        },
        Situation("a certificate with 15 days left", "") { $0.expireCertificate(inHours: 360) },
        Situation("a certificate with 13 days left", "warning certificate-expiry") {
            $0.expireCertificate(inHours: 312)
        },
        Situation(
            "expired certificates have stopped the quorum",
            "error certificate-expiry, error quorum-majority"
        ) {
            $0.expireCertificate(inHours: 0)
            $0.quorum = .noLeader
        },
        Situation("a certificate that is valid from tomorrow", "error certificate-expiry") {
            let (start, end) = ($0.now + .hours(24), $0.now + .hours(1_000))
            $0[node: 1].certificates = [.init(listener: "SSL", expiresAt: end, validFrom: start)]
        },
        Situation("only the clock of its node makes a certificate expire", "warning clock-skew") {
            $0.expireCertificate(inHours: 360)
            $0[node: 1].now = $0.now + .hours(9_600)
        },
        Situation(
            "the slow clock of its node hides that a certificate has expired",
            "error certificate-expiry, warning clock-skew"
        ) {
            $0.expireCertificate(inHours: 1)
            let later = $0.now + .hours(2)
            $0.now = later
            for number: Int32 in [2, 3] { $0[node: number].now = later }
            $0.setVoters(lastFetches: Array(repeating: later.rawValue, count: 3))
        },
        Situation("only the clock of the tool makes a certificate expire", "note clock-skew") {
            $0.expireCertificate(inHours: 360)
            $0.now = $0.now + .hours(9_600)
        },
        Situation("a certificate that has just become valid", "") {
            let (start, end) = ($0.now, $0.now + .hours(1_000))
            $0[node: 1].certificates = [.init(listener: "SSL", expiresAt: end, validFrom: start)]
        },
        Situation("the configs of a broker cannot be read", "warning broker-unknown") {
            $0.brokers[1].replicaSettingsFailure = "denied"
        },
        Situation("the configs of a topic cannot be read", "warning topics-unknown") {
            $0.partition.minInSync = nil
        },
        Situation("the offsets of a group cannot be read", "warning broker-unknown") {
            $0.groupsFailure = "denied"
        },
        Situation("a broker was not queried", "warning broker-unknown") {
            $0.nodes[BrokerID(2)] = nil
        },
        Situation("a broker denies access", "warning broker-unknown") {
            $0.nodes[BrokerID(2)] = .failed(reason: "denied")
        },
        Situation("the topics cannot be listed", "warning topics-unknown") {
            $0.topicsFailure = "x"
        },
        Situation("a certificate for one day with 4 hours left", "") {
            $0.expireCertificate(inHours: 4, lifetimeHours: 24)
        },
        Situation("a certificate for one day with 2 hours left", "warning certificate-expiry") {
            $0.expireCertificate(inHours: 2, lifetimeHours: 24)
        },
    ]

    private static let quorums: [Situation] = [
        Situation("no quorum leader", "error quorum-majority") { $0.quorum = .noLeader },
        Situation("a leader without a majority", "error quorum-majority") {
            $0.setVoters(lastFetches: [100_000, 94_000, 94_000])
        },
        Situation("the fetches of both followers are late", "warning quorum-majority") {
            $0.setVoters(lastFetches: [100_000, 98_000, 98_000])
        },
        Situation("no follower has fetched from a new leader yet", "warning quorum-majority") {
            $0.setVoters(lastFetches: [100_000, -1, -1])
        },
        Situation("the machines of two controllers refuse connections", "error quorum-majority") {
            $0.loseControllers(reasons: ["Connection refused", "No route to host"])
        },
        Situation("one of two lost controllers may be running", "error quorum-majority") {
            $0.loseControllers(reasons: ["Connection refused", "the request timed out"])
        },
        Situation("one of five voters is absent", "warning quorum-majority") {
            $0.setVoters(lastFetches: [100_000, 50_000, 100_000, 100_000, 100_000])
        },
        Situation("a voter has a new disk", "warning voter-replaced") {
            $0.setVoters(
                lastFetches: [100_000, 100_000, -1],
                observers: [.replica(3, fetched: 100_000, directory: 701)])
        },
        Situation("a voter does not catch up", "warning voter-behind") {
            $0.setVoters([
                .replica(1, fetched: 100_000), .replica(2, fetched: 100_000),
                .replica(3, fetched: 100_000, logEnd: 2, caughtUp: 90_000),
            ])
        },
        Situation("a removed voter that still runs", "warning quorum-size") {
            $0.setVoters(
                lastFetches: [100_000, 100_000], observers: [.replica(3, fetched: 100_000)])
        },
        Situation("four voters", "note quorum-size") {
            $0.setVoters(lastFetches: [100_000, 100_000, 100_000, 100_000])
        },
        Situation("the quorum may not be described", "warning quorum-unknown") {
            $0.quorum = .unknown(reason: "denied")
        },
        Situation("a server of another cluster", "error cluster-id-mismatch") {
            $0.servers = [ServerHealthData(address: "x", clusterID: "other")]
        },
        Situation("two quorums", "error quorum-disagreement, error metadata-divergence") {
            cluster in
            for number: Int32 in 1...2 {
                var server = ServerHealthData(address: "h:\(number)", clusterID: "c")
                server.quorum = QuorumHealthData(
                    leader: BrokerID(number), epoch: Term(1), highWatermark: Offset(5), voters: [],
                    observers: [])
                server.metadata = (BrokerID(number), Offset(5), UInt64(number))
                cluster.servers.append(server)
            }
        },
    ]

    private static let controllers: [Situation] = [
        Situation("a dedicated controller", "") { $0.useDedicatedController() },
        Situation("a controller was not queried", "warning controller-unknown") {
            $0.useDedicatedController()
            $0.nodes[BrokerID(4)] = nil
        },
        Situation("a controller rejects new connections", "warning controller-unknown") {
            $0.useDedicatedController()
            $0.nodes[BrokerID(4)] = .failed(reason: "refused")
        },
        Situation("a controller runs Apache Kafka", "note broker-unknown") {
            $0.useDedicatedController()
            $0.nodes[BrokerID(4)] = .unsupported
        },
        Situation("a controller has few inodes", "warning disk-inodes") {
            $0.useDedicatedController()
            $0[node: 4].directories[0].inodes = Capacity(total: 1_000, free: 90)
        },
        Situation("a controller's certificate has expired", "error certificate-expiry") {
            $0.useDedicatedController()
            $0.nodes[BrokerID(4)] = .failed(reason: "certificate has expired")
        },
        Situation(
            "the controllers' certificates have stopped the quorum",
            "error certificate-expiry, error quorum-majority"
        ) {
            $0.quorum = .noLeader
            $0.nodes[BrokerID(4)] = .failed(reason: "certificate has expired")
        },
    ]

    private static let clients: [Situation] = [
        Situation("some connections fail", "warning connections-rejected") {
            $0.fail(.listener, "L")
        },
        Situation("file descriptors are exhausted", "error connections-rejected") {
            $0.fail(.listener, "L", isOutage: true)
            $0[node: 1].sustainedFailures[0].remedy = Remedy.raiseDescriptorLimit.description
        },
        Situation("an API fails", "warning requests-failing") { $0.fail(.api, "Produce") },
        Situation("a partition rejects every write", "warning writes-failing") {
            $0.fail(.api, "Produce")
            $0.fail(.partition, $0.partition.name.description)
        },
        Situation("a task fails", "warning task-failing") { $0.fail(.task, "jwksReloadFailed") },
        Situation("clients briefly find no coordinator", "") { $0.fail(.coordinator, seconds: 9) },
        Situation("clients find no coordinator", "error coordinator-failing") {
            $0.fail(.coordinator, seconds: 10)
        },
        Situation("a quota blocks a client", "warning client-throttled") {
            $0.fail(.quota, seconds: 30)
        },
        Situation("a transaction hangs", "error hanging-transaction") {
            let transaction = HangingTransaction(
                partition: $0.partition.name, startOffset: Offset(7), duration: .hours(1))
            $0[node: 1].hangingTransactions = [transaction]
        },
    ]

    private static let disks: [Situation] = [
        Situation("a nearly full disk", "warning disk-space") { $0.setFree(bytes: 9 << 20) },
        Situation("a full disk", "error disk-space") { $0.setFree(bytes: 4_096) },
        Situation("a full disk of a broker that has failed over", "warning disk-space") {
            $0.setFree(bytes: 4_096)
            $0.partition.leader = BrokerID(2)
        },
        Situation("a write ran out of space", "error disk-space") {
            $0[node: 1].directories[0].state = .full
        },
        Situation("a full disk with uploaded segments", "error disk-space") {
            $0.setFree(bytes: 0)
            $0.setTiered(["isMetadataLoaded": true, "localSize": 900, "remoteSize": 800])
        },
        Situation("a disk that fills within hours", "warning disk-space") {
            $0.setFree(bytes: 50 << 20, lasting: .hours(5))
        },
        Situation("a disk that fills within days", "") {
            $0.setFree(bytes: 50 << 20, lasting: .hours(50))
        },
        Situation("a large disk that other files fill", "") {
            $0[node: 1].directories[0].bytes = Capacity(total: 270 << 30, free: 25 << 30)
        },
        Situation("a large disk that the logs fill", "warning disk-space") {
            $0[node: 1].directories[0].bytes = Capacity(total: 270 << 30, free: 25 << 30)
            $0[node: 1].logBytes = 30 << 30
        },
        Situation("few inodes", "warning disk-inodes") {
            $0[node: 1].directories[0].inodes = Capacity(total: 1_000, free: 90)
        },
        Situation("a write ran out of inodes", "error disk-inodes") {
            $0[node: 1].directories[0].inodes = Capacity(total: 1_000, free: 20)
            $0[node: 1].directories[0].state = .full
        },
        Situation("a disk cannot be measured", "warning broker-unknown") {
            $0[node: 1].directories[0].bytes = nil
        },
        Situation(
            "a failed directory with the only replica", "error failed-directory, error leaderless"
        ) {
            $0[node: 3].directories[0].state = .offline
            ($0.partition.leader, $0.partition.inSyncReplicas) = (.none, [])
        },
        Situation("a failed directory", "warning failed-directory, warning under-replicated") {
            $0[node: 3].directories[0].state = .offline
            $0.setISR(1, 2)
            $0.partition.offlineReplicas = [BrokerID(3)]
        },
    ]

    private static let partitions: [Situation] = [
        Situation("a lagging follower", "warning under-replicated") { $0.setISR(1, 2) },
        Situation("an unregistered broker", "warning under-replicated") {
            $0.setISR(1, 2)
            $0.brokers.removeLast()
        },
        Situation("a reassignment", "") {
            $0.setISR(1, 2)
            $0.partition.addingReplicas = [BrokerID(3)]
        },
        Situation(
            "a reassignment to a fenced broker",
            "warning fenced-broker, warning quorum-majority, warning under-replicated"
        ) {
            $0.fence(3)
            $0.partition.addingReplicas = [BrokerID(3)]
        },
        Situation(
            "two running followers lag",
            "warning under-replicated, warning under-replicated, error below-min-isr"
        ) { $0.setISR(1) },
        Situation("no eligible replica", "error leaderless") {
            $0.setISR()
            $0.partition.leader = .none
        },
        Situation(
            "the eligible replica is down",
            "warning fenced-broker, error leaderless, warning quorum-majority"
        ) {
            $0.fence(3)
            $0.setISR()
            ($0.partition.leader, $0.partition.eligibleLeaders) = (.none, [BrokerID(3)])
        },
        Situation(
            "the eligible replica does not respond in time",
            "warning fenced-broker, error leaderless"
        ) {
            $0.fence(3, .unresponsive(reason: "no response"))
            $0.setISR()
            ($0.partition.leader, $0.partition.eligibleLeaders) = (.none, [BrokerID(3)])
        },
        Situation(
            "a partition has no leader while the quorum is lost",
            "error quorum-majority, warning fenced-broker, error leaderless"
        ) {
            $0.fence(3, .reachable)
            $0.setISR()
            ($0.partition.leader, $0.partition.eligibleLeaders) = (.none, [BrokerID(3)])
            $0.quorum = .noLeader
        },
        Situation("writes fail briefly", "") { $0.fail(.write, seconds: 9) },
        Situation("writes keep failing", "error writes-failing") { $0.fail(.write, seconds: 10) },
        Situation("reads keep failing", "error reads-failing") { $0.fail(.read, seconds: 10) },
    ]

    private static let settings: [Situation] = [
        Situation("all replicas are in one of two racks", "note single-rack") {
            $0.addBroker(4)
            for index in 0...3 { $0.brokers[index].rack = index < 3 ? "a" : "b" }
        },
        Situation("the replicas are in two racks", "") {
            for index in 0...2 { $0.brokers[index].rack = index < 2 ? "a" : "b" }
        },
        Situation("the cluster has only one rack", "") {
            for index in 0...2 { $0.brokers[index].rack = "a" }
        },
        Situation("topics cannot be created", "error replication-factor") {
            $0[node: 1].replicaSettings = ["default.replication.factor": 4]
            $0.brokers[0].replicaSettings =
                NodeHealthData($0[node: 1].json)?.replicaSettings ?? [:]
        },
        Situation("transactions cannot be used", "note replication-factor") {
            $0.brokers[0].replicaSettings = ["transaction.state.log.replication.factor": 4]
        },
        Situation("a single replica", "note replication-factor") {
            ($0.partition.replicas, $0.partition.minInSync) = ([BrokerID(1)], 1)
            $0.setISR(1)
        },
        Situation("no spare replica", "note min-insync-replicas") { $0.partition.minInSync = 3 },
        Situation("an impossible minimum", "note min-insync-replicas") {
            $0.partition.minInSync = 4
        },
        Situation("unclean elections", "note unclean-election") {
            $0.topics[0].allowsUncleanElection = true
        },
    ]

    private static let records: [Situation] = [
        Situation("an unfinished restore of a topic", "warning writes-failing") {
            $0.topics[0].hasUnfinishedRestore = true
        },
        Situation("lost records", "error lost-records") { $0.setAside("lost\t1\t0\tt-0 (x)") },
        Situation("the leader lacks records", "error missing-records") {
            $0.setAside("missing\t1\t0\tt-0 offsets 1 to 2")
        },
        Situation("a follower lacks records", "warning missing-records") {
            $0.setAside("missing\t1\t0\tt-0 offsets 1 to 2", on: 2)
        },
        Situation("a follower lists only some of its entries", "error corrupt-records") {
            $0.setAside("corrupt\t9\t0\tt-0 offsets 1 to 2", on: 2)
        },
        Situation("set-aside records", "warning set-aside, note set-aside") {
            $0.setAside("no-loss\t1\t9\tt-0 (x)\ncommitted\t1\t9\tt-0 (x)")
        },
        Situation("an unconfirmed recovery", "warning recovery-unconfirmed") {
            $0.setAside("unconfirmed\t0\t0\t")
        },
    ]

    private static let remote: [Situation] = [
        Situation("remote metadata is loading", "warning remote-metadata") { $0.setTiered([:]) },
        Situation("a hung upload", "warning remote-upload") {
            $0.setTiered(["isMetadataLoaded": true, "uploadStallMs": 25_000])
        },
        Situation("the upload of a large segment", "") {
            $0.setTiered([
                "isMetadataLoaded": true, "uploadStallMs": 25_000, "uploadLagBytes": 1 << 30,
                "uploadLagSegments": 1,
            ])
        },
        Situation("a failed upload", "warning remote-upload") { $0.failRemote("upload") },
        Situation("wrong credentials", "error remote-upload") {
            $0.failRemote("upload", cause: "access-denied")
        },
        Situation("a missing object", "error remote-read") {
            $0.failRemote("read", cause: "missing-object")
        },
        Situation("an old failed read", "note remote-read") {
            $0.failRemote("read", ageMs: 400_000)
        },
        Situation("an object that has long been missing", "error remote-read") {
            $0.failRemote("read", cause: "missing-object", ageMs: 400_000)
        },
        Situation("a failed deletion", "warning remote-delete") { $0.failRemote("delete") },
        Situation("a leader cannot start", "error remote-lead") { $0.failRemote("lead") },
        Situation("lost producer snapshots", "error remote-restore") { $0.failRemote("restore") },
        Situation("no store", "error remote-configure") { $0.failRemote("configure") },
        Situation("a follower cannot start", "warning remote-follow") { $0.failRemote("follow") },
        Situation("a lost topic config", "warning remote-enable") {
            $0.failRemote("enable", cause: "topic-not-tiered")
        },
    ]
}

extension ClusterHealthData {
    fileprivate mutating func expireCertificate(inHours hours: Int64, lifetimeHours: Int64 = 8_760)
    {
        self[node: 1].certificates = [
            .init(listener: "SSL", expiresAt: now + .hours(hours), lifetime: .hours(lifetimeHours))
        ]
    }

    fileprivate mutating func loseControllers(reasons: [String]) {
        quorum = .noLeader
        for (index, reason) in reasons.enumerated() {
            nodes[BrokerID(Int32(index + 4))] = .failed(reason: reason)
        }
    }

    fileprivate mutating func fail(_ kind: FailingService.Kind, seconds: Int) {
        self[node: 1].failingServices = [.init(kind: kind, duration: .seconds(seconds), cause: "x")]
    }

    fileprivate mutating func fail(_ scope: Failure.Scope, _ name: String, isOutage: Bool = false) {
        self[node: 1].sustainedFailures.append(
            .init(scope: scope, name: name, duration: .seconds(10), cause: "x", isOutage: isOutage))
    }

    fileprivate mutating func fail(_ operation: FailingRequests.Operation, seconds: Int) {
        let failing = FailingRequests(
            partition: partition.name, operation: operation, duration: .seconds(seconds), cause: "x"
        )
        self[node: 1].failingRequests = [failing]
    }
}
