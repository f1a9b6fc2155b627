import Model
import Testing

@testable import Health

@Suite("The health of a cluster without one node")
struct StopObstacleTests {
    /// Returns the checks that forbid stopping node 1 of three combined nodes. A `!` marks a permanent obstacle.
    private func obstacles(
        lost: [Int32] = [], _ change: (inout ClusterHealthData) -> Void = { _ in }
    ) -> [String] {
        var cluster = ClusterHealthData.healthy
        change(&cluster)
        return cluster.obstacles(toStopping: BrokerID(1), lostNodes: Set(lost.map { BrokerID($0) }))
            .map { $0.check + ($0.isPermanent ? "!" : "") }
    }

    /// Returns true if broker 3, which is outside the ISR, must catch up before it is ready.
    private func isAwaited(_ change: (inout ClusterHealthData) -> Void = { _ in }) -> Bool {
        var cluster = ClusterHealthData.healthy
        cluster.observingNode = BrokerID(3)
        cluster.setISR(1, 2)
        change(&cluster)
        return !cluster.partitions(awaiting: BrokerID(3)).isEmpty
    }

    @Test func `every node of a healthy cluster that tolerates a failure is safe to stop`() {
        let tolerant = Situation.all.filter {
            let report = $0.report
            return report.verdict == .healthy && report.quorumTolerance ?? 0 > 0
                && report.partitionTolerance?.writes ?? 0 > 0
        }
        #expect(tolerant.count > 10)
        for situation in tolerant {
            for id in situation.cluster.nodes.keys {
                #expect(situation.cluster.obstacles(toStopping: id) == [], "\(situation.name)")
            }
        }
    }

    @Test func `a cluster that is unavailable or unverified has a node that is not safe to stop`() {
        for situation in Situation.all
        where [.unavailable, .unverified].contains(situation.report.verdict) {
            let obstacles = [1, 2, 3].flatMap {
                situation.cluster.obstacles(toStopping: BrokerID($0))
            }
            #expect(!obstacles.isEmpty, "\(situation.name)")
        }
    }

    @Test func `a link between the remaining nodes must be known to work in both directions`() {
        for (source, target): (Int32, Int32) in [(2, 3), (3, 2)] {
            let rows: [(UnreachablePeer.Listener, LinkProbe.Outcome, String)] = [
                (.controller, .failed(cause: "refused"), "quorum-majority"),
                (.broker, .failed(cause: "refused"), "peer-unreachable"),
                (.controller, .unfinished, "broker-unknown"),
                (.broker, .unfinished, "broker-unknown"),
            ]
            for (listener, outcome, check) in rows {
                let found = obstacles {
                    $0.setProbe(from: source, to: target, at: listener, outcome)
                }
                #expect(found == [check])
            }
        }
    }

    @Test func `a broker must reach the controller that can become the next quorum leader`() {
        let found = obstacles {
            $0.useDedicatedController()
            $0.setProbe(from: 3, to: 4, at: .controller)
        }
        #expect(found == ["peer-unreachable"])
    }

    @Test func `the faults of the node itself do not forbid its stop`() {
        let found = obstacles {
            $0.setProbe(from: 1, to: 2, at: .controller)
            $0.setProbe(from: 3, to: 1, at: .broker, .unfinished)
            $0.setFree(bytes: 0)
            $0[node: 1].certificates = [.init(listener: "SSL", expiresAt: Timestamp(0))]
            $0.brokers[0].reachability = .advertisedAddressUnreachable(reason: "refused")
        }
        #expect(found == [])
    }

    @Test func `a remaining node with a full disk counts neither as a voter nor as in sync`() {
        let found = obstacles { $0[node: 3].directories[0].state = .full }
        #expect(Set(found).isSuperset(of: ["quorum-majority", "below-min-isr"]))
    }

    @Test func `a replica in a failed directory does not count, even if the ISR lists it`() {
        #expect(obstacles { $0.partition.offlineReplicas = [BrokerID(3)] } == ["below-min-isr"])
    }

    @Test func `a node that has begun its shutdown counts neither as a voter nor as in sync`() {
        let found = obstacles { $0[node: 2].shutDownBrokers = [BrokerID(3)] }
        #expect(found == ["quorum-majority", "below-min-isr"])
    }

    @Test func `a remaining node must have a valid certificate, which may expire soon`() {
        for (expiry, expected): (Int64, [String]) in [(0, ["certificate-expiry"]), (900_000, [])] {
            let found = obstacles {
                $0[node: 2].certificates = [.init(listener: "SSL", expiresAt: Timestamp(expiry))]
            }
            #expect(found == expected)
        }
    }

    @Test func `the only node with the right time is not safe to stop`() {
        let rows: [([Int32], [String])] = [
            ([2, 3], ["clock-skew"]), ([2], ["clock-skew"]), ([1], []), ([1, 2, 3], []),
        ]
        for (shifted, expected) in rows {
            let found = obstacles { cluster in
                for number in shifted { cluster[node: number].now = Timestamp(7_300_000) }
            }
            #expect(found == expected, "\(shifted)")
        }
    }

    @Test func `a hidden topic makes the cluster unverified and forbids every stop`() {
        var cluster = ClusterHealthData.healthy
        cluster[node: 1].topicCount = 2
        #expect(HealthReport(cluster).verdict == .unverified)
        for id in cluster.nodes.keys {
            #expect(cluster.obstacles(toStopping: id).map(\.check) == ["topics-unknown"])
        }
    }

    @Test func `the stale topic count of a fenced broker does not conceal hidden topics`() {
        let found = obstacles {
            $0.fence(1, .reachable)
            $0[node: 1].topicCount = 0
            $0[node: 2].topicCount = 2
        }
        #expect(found == ["topics-unknown"])
    }

    @Test func `a remaining node must accept clients and have intact records`() {
        let rejecting = obstacles {
            $0[node: 2].sustainedFailures = [
                .init(scope: .listener, name: "L", duration: .seconds(10), cause: "x")
            ]
        }
        #expect(rejecting == ["connections-rejected"])
        let damaged = obstacles { $0.setAside("corrupt\t1\t0\tt-0 offsets 1 to 2", on: 3) }
        #expect(damaged == ["corrupt-records"])
    }

    @Test func `a quota that blocks a client forbids the stop`() {
        let found = obstacles {
            $0[node: 2].failingServices = [.init(kind: .quota, duration: .seconds(30), cause: "x")]
        }
        #expect(found == ["client-throttled"])
    }

    @Test func `a voter is not safe to stop while another voter is behind`() {
        #expect(
            obstacles { $0.caughtUpVoters = [BrokerID(1), BrokerID(2)] } == ["quorum-majority"])
        #expect(obstacles { $0.caughtUpVoters = [BrokerID(2), BrokerID(3)] } == [])
    }

    @Test func `a quorum of one or two voters cannot lose a node`() {
        #expect(obstacles { $0.setVoters(lastFetches: [100_000]) } == ["quorum-size!"])
        #expect(obstacles { $0.setVoters(lastFetches: [100_000, 100_000]) } == ["quorum-size!"])
    }

    @Test func `a remaining broker whose state is unknown forbids the stop`() {
        let timedOut = obstacles { $0.brokers[2].reachability = .unresponsive(reason: "") }
        #expect(timedOut == ["silent-broker"])
        #expect(obstacles { $0.nodes[BrokerID(3)] = nil } == ["broker-unknown"])
    }

    @Test func `two copies must remain even if the minimum ISR is one`() {
        let rows: [([Int32], [String])] = [([1, 2, 3], ["below-min-isr"]), ([1, 2], [])]
        for (replicas, expected) in rows {
            let found = obstacles {
                $0.setISR(1, 2)
                $0.partition.replicas = replicas.map { BrokerID($0) }
                $0.partition.minInSync = 1
            }
            #expect(found == expected)
        }
    }

    @Test func `a broker outside the ISR is safe to stop, so that it can be rolled back`() {
        let found = obstacles {
            $0.setISR(2, 3)
            $0.partition.leader = BrokerID(2)
        }
        #expect(found == [])
    }

    @Test func `a partition that needs all its replicas is a permanent obstacle`() {
        #expect(obstacles { $0.partition.minInSync = 3 } == ["replication-factor!"])
        #expect(obstacles { $0.partition.replicas = [BrokerID(1)] } == ["replication-factor!"])
    }

    @Test func `a replica that a reassignment is adding counts only when it is in sync`() {
        for (minimum, expected): (Int, [String]) in [(2, ["below-min-isr"]), (1, [])] {
            let found = obstacles {
                $0.setISR(1, 2)
                ($0.partition.addingReplicas, $0.partition.minInSync) = ([BrokerID(3)], minimum)
            }
            #expect(found == expected)
        }
    }

    @Test func `a node is not safe to stop if the quorum, the topics or their configs are unknown`()
    {
        #expect(obstacles { $0.quorum = .unknown(reason: "") } == ["quorum-unknown"])
        #expect(obstacles { $0.quorum = .noLeader } == ["quorum-majority"])
        #expect(obstacles { $0.topicsFailure = "" } == ["topics-unknown"])
        #expect(obstacles { $0.partition.minInSync = nil } == ["topics-unknown"])
        #expect(obstacles { $0[node: 2].topicCount = 2 } == ["topics-unknown"])
        #expect(obstacles { $0[node: 2].topicCount = 1 } == [])
    }

    @Test func `a dead node blocks the other nodes only until the operator declares it lost`() {
        #expect(obstacles { $0.kill(3) } == ["quorum-majority", "below-min-isr"])
        #expect(obstacles(lost: [3]) { $0.kill(3) } == ["quorum-size!", "replication-factor!"])
        let tolerated = obstacles(lost: [3]) {
            $0.fence(3)
            $0.useDedicatedController()
            $0.partition.minInSync = 1
        }
        #expect(tolerated == [])
    }

    @Test func `a node that is declared lost must not have the only in-sync replica`() {
        #expect(obstacles(lost: [1]) { $0.setISR(1) } == ["leaderless"])
    }

    @Test func `a restarted broker is awaited until it has rejoined the ISR`() {
        #expect(isAwaited())
        #expect(!isAwaited { $0.setISR(1, 2, 3) })
    }

    @Test func `a broker that is in sync is not awaited although another broker is dead`() {
        let isBlocked = isAwaited {
            $0.setISR(1, 2, 3)
            $0.kill(2)
        }
        #expect(!isBlocked)
    }

    @Test func `a replica that cannot catch up or that a reassignment adds is not awaited`() {
        #expect(!isAwaited { $0.partition.leader = .none })
        #expect(!isAwaited { $0.partition.offlineReplicas = [BrokerID(3)] })
        #expect(!isAwaited { $0.partition.addingReplicas = [BrokerID(3)] })
    }

    @Test func `a replica is not awaited if enough other replicas are in sync`() {
        let isBlocked = isAwaited {
            $0.addBroker(4)
            $0.partition.replicas.append(BrokerID(4))
            $0.setISR(1, 2, 4)
        }
        #expect(!isBlocked)
    }
}
