import Model
import Testing

@testable import Health

@Suite("The rules for stopping a node")
struct StopSafetyTests {
    /// Returns the checks that forbid stopping node 1 of three combined nodes. A `!` marks a permanent obstacle.
    private func obstacles(
        caughtUp: [Int32] = [1, 2, 3], lost: [Int32] = [],
        _ change: (inout ClusterHealthData) -> Void = { _ in }
    ) -> [String] {
        var cluster = ClusterHealthData.healthy
        change(&cluster)
        let safety = StopSafety(
            cluster, caughtUpVoters: Set(caughtUp.map { BrokerID($0) }),
            lostNodes: Set(lost.map { BrokerID($0) }))
        return safety.obstacles(toStopping: BrokerID(1)).map {
            $0.check + ($0.isPermanent ? "!" : "")
        }
    }

    /// Returns true if broker 3, which is outside the ISR, must catch up before it is ready.
    private func isAwaited(_ change: (inout ClusterHealthData) -> Void = { _ in }) -> Bool {
        var cluster = ClusterHealthData.healthy
        cluster.observingNode = BrokerID(3)
        cluster.setISR(1, 2)
        change(&cluster)
        return !StopSafety(cluster).partitions(awaiting: BrokerID(3)).isEmpty
    }

    @Test func `a node of a healthy cluster is safe to stop`() {
        #expect(obstacles() == [])
    }

    @Test func `a voter is not safe to stop while another voter is behind`() {
        #expect(obstacles(caughtUp: [1, 2]) == ["quorum"])
        #expect(obstacles(caughtUp: [2, 3]) == [])
    }

    @Test func `a quorum of one or two voters cannot lose a node`() {
        #expect(obstacles { $0.setVoters(lastFetches: [1]) } == ["quorum-size!"])
        #expect(obstacles { $0.setVoters(lastFetches: [1, 1]) } == ["quorum-size!"])
    }

    @Test
    func `a broker that does not respond does not count as in sync, even if the ISR lists it`() {
        for reachability in [Reachability.down(reason: ""), .unresponsive(reason: ""), .notProbed] {
            #expect(obstacles { $0.brokers[2].reachability = reachability } == ["isr"])
        }
    }

    @Test func `two copies must remain even if the minimum ISR is one`() {
        for (replicas, expected): ([Int32], [String]) in [([1, 2, 3], ["isr"]), ([1, 2], [])] {
            let found = obstacles {
                $0.setISR(1, 2)
                $0.partition.replicas = replicas.map { BrokerID($0) }
                $0.partition.minInSync = 1
            }
            #expect(found == expected)
        }
    }

    @Test func `a broker outside the ISR is safe to stop, so that it can be rolled back`() {
        #expect(obstacles { $0.setISR(2) } == [])
    }

    @Test func `a partition that needs all its replicas is a permanent obstacle`() {
        #expect(obstacles { $0.partition.minInSync = 3 } == ["replication-factor!"])
        #expect(obstacles { $0.partition.replicas = [BrokerID(1)] } == ["replication-factor!"])
    }

    @Test func `only a reassignment that involves the broker is an obstacle`() {
        #expect(obstacles { $0.partition.addingReplicas = [BrokerID(3)] } == ["reassignment"])
        let elsewhere = obstacles {
            $0.partition.replicas.removeFirst()
            $0.partition.addingReplicas = [BrokerID(3)]
        }
        #expect(elsewhere == [])
    }

    @Test func `a node is not safe to stop if the quorum, the topics or their configs are unknown`()
    {
        #expect(obstacles { $0.quorum = .unknown(reason: "") } == ["unknown"])
        #expect(obstacles { $0.quorum = .noLeader } == ["unknown"])
        #expect(obstacles { $0.topicsFailure = "" } == ["unknown"])
        #expect(obstacles { $0.partition.minInSync = nil } == ["unknown"])
    }

    @Test func `a dead node blocks the other nodes only until the operator declares it lost`() {
        #expect(obstacles(caughtUp: [1, 2]) { $0.kill(3) } == ["quorum", "isr"])
        #expect(
            obstacles(caughtUp: [1, 2], lost: [3]) { $0.kill(3) }
                == ["quorum-size!", "replication-factor!"])
        let tolerated = obstacles(caughtUp: [1, 2, 4], lost: [3]) {
            $0.fence(3)
            $0.useDedicatedController()
            $0.partition.minInSync = 1
            $0.partition.addingReplicas = [BrokerID(3)]
        }
        #expect(tolerated == [])
    }

    @Test func `a node that is declared lost is exempt from the rules only if it is not running`() {
        #expect(obstacles(lost: [1]) { $0.setISR(1) } == ["isr"])
        #expect(obstacles(caughtUp: [1, 2], lost: [1]) == ["quorum"])
        #expect(obstacles(caughtUp: [2], lost: [1]) { $0.kill(1) } == [])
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
