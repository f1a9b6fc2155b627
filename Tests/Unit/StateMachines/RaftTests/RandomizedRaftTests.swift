import Model
import Raft
import Testing

/// Seeded random runs in which the network drops, duplicates and reorders messages, and crashes lose unsynced data.
@Suite("Raft under random faults")
struct RandomizedRaftTests {
    struct Run {
        var cluster: TestQuorum
        var random: PRNG
        var value: Int64 = 0
        let size: Int
        /// The number of injected faults per thousand simulation steps.
        let faultRate: Int
        let stride: Int

        /// The index of the node whose disk was wiped.
        var wiped: Int?

        init(voters: Int, observers: Int, joiners: Int = 0, isDynamic: Bool, seed: UInt64) {
            cluster = TestQuorum(
                voters: voters, observers: observers, joiners: joiners, isDynamic: isDynamic,
                seed: seed)
            cluster.check.seed = seed
            random = PRNG(seed: seed)
            size = voters + observers
            faultRate = [15, 40, 80][Int(seed % 3)]
            stride = [20, 60, 150][Int(seed / 3 % 3)]
            for index in 0..<size { cluster.start(index) }
        }

        mutating func step(faults: Bool) {
            let roll = random.nextInt(1000)
            switch roll {
            case 0..<500: moveMessage(faults: faults)
            case 500..<700: syncSome()
            case 700..<800: appendSome()
            case 800..<(1000 - faultRate): passTime()
            default: if faults { injectFault() }
            }
        }

        private mutating func moveMessage(faults: Bool) {
            guard !cluster.network.isEmpty else { return }
            let at = random.nextInt(min(cluster.network.count, 8))
            if faults, random.nextInt(20) == 0 {
                cluster.network.append(cluster.network[at])
            } else if faults, random.nextInt(30) == 0 {
                if random.nextInt(2) == 0 {
                    cluster.network.remove(at: at)
                } else {
                    cluster.fail(at)
                }
                return
            }
            cluster.deliver(at)
        }

        private mutating func syncSome() {
            let index = random.nextInt(size)
            cluster.finishSync(index)
        }

        private mutating func appendSome() {
            value += 1
            cluster.append(value, at: random.nextInt(size))
        }

        private mutating func passTime() {
            let next = cluster.nextDeadline
            guard next != .distantFuture else { return }
            let step = Duration.milliseconds(1 + random.nextInt(stride))
            cluster.advance(to: min(next, cluster.now + step))
        }

        private mutating func injectFault() {
            let index = random.nextInt(size)
            switch random.nextInt(8) {
            case 0, 1:
                if cluster.nodes[index].raft != nil {
                    cluster.crash(index, keeping: random.nextInt(4))
                }
            case 2, 3, 4:
                for down in 0..<size where cluster.nodes[down].raft == nil {
                    cluster.start(down)
                }
            case 5:
                cluster.droppedLinks.insert([index, random.nextInt(size)])
            case 6: cluster.droppedLinks = []
            default:
                if random.nextInt(3) == 0 {
                    cluster.snapshot(index)
                } else if random.nextInt(4) == 0 {
                    cluster.apply(index) { $0.resign(now: $1, &$2) }
                } else {
                    cluster.loseConnection(of: index, to: random.nextInt(size))
                }
            }
        }

        /// Adds a voter, removes one or replaces a disk at random. The request may go to a node that is not the leader,
        /// and may be invalid in the current state.
        mutating func changeVoters() {
            let leader = (0..<size).first { cluster.nodes[$0].raft?.isLeader == true }
            let target = random.nextInt(8) == 0 ? random.nextInt(size) : leader ?? 0
            let index = random.nextInt(size)
            if let wiped {
                let former = ReplicaKey(
                    cluster.nodes[wiped].id, TestQuorum.directory(wiped + 1))
                if random.nextInt(2) == 0 {
                    cluster.remove(former, at: target)
                } else {
                    cluster.add(wiped, at: target)
                }
            } else if random.nextInt(4) == 0, isSettled {
                if cluster.nodes[index].raft != nil { cluster.crash(index) }
                cluster.wipe(index)
                wiped = index
            } else if random.nextInt(2) == 0 {
                cluster.add(index, at: target, waitsForCommit: random.nextInt(4) > 0)
            } else {
                cluster.remove(cluster.key(index), at: target)
            }
        }

        /// Whether there are at least three voters and no uncommitted voter change, so that losing one disk is safe.
        private var isSettled: Bool {
            let sets = cluster.check.committed.filter { $0.kind == .voters }
            guard let last = sets.last, TestLogEntry.voters(last.value).voters.count >= 3 else {
                return false
            }
            return cluster.nodes.allSatisfy { node in
                !node.disk.entries.dropFirst(cluster.check.committed.count).contains {
                    $0.kind == .voters
                }
            }
        }

        /// Checks liveness (Q15): once all faults stop, a leader is elected and a write reaches every node.
        mutating func heal() -> Bool {
            cluster.droppedLinks = []
            for down in 0..<size where cluster.nodes[down].raft == nil { cluster.start(down) }
            let limit = cluster.now + .seconds(30)
            var written: Int64?
            while cluster.now < limit {
                if !cluster.network.isEmpty {
                    cluster.deliver(0)
                } else if let index = (0..<size).first(where: { !cluster.nodes[$0].syncs.isEmpty })
                {
                    cluster.finishSync(index)
                } else {
                    if let leader = (0..<size).first(where: {
                        cluster.nodes[$0].raft?.hasCommittedInTerm == true
                    }), written == nil {
                        value += 1
                        written = value
                        cluster.append(value, at: leader)
                        continue
                    }
                    if let written,
                        cluster.nodes.allSatisfy({ node in
                            node.disk.entries.prefix(node.highWatermark).contains {
                                $0.value == written && $0.kind == .data
                            }
                        })
                    {
                        return true
                    }
                    if let lost = written,
                        !cluster.nodes.contains(where: { node in
                            node.disk.entries.contains { $0.kind == .data && $0.value == lost }
                        })
                    {
                        written = nil  // a deposed leader had not committed the write
                    }
                    let next = cluster.nextDeadline
                    guard next < limit else { return false }
                    cluster.advance(to: next)
                }
            }
            return false
        }
    }

    @Test func `Raft invariants hold while voters are added, removed and lose their disks`() {
        var (changes, elections, replaced) = (0, 0, 0)
        for seed in 1...100 as ClosedRange<UInt64> {
            var run = Run(voters: 3, observers: 2, joiners: 2, isDynamic: true, seed: seed)
            for _ in 0..<2500 {
                run.step(faults: true)
                if run.random.nextInt(20) == 0 { run.changeVoters() }
            }
            let hasHealed = run.heal()
            #expect(hasHealed, "Q15: seed \(seed) does not recover")
            changes += run.cluster.check.changes
            elections += run.cluster.check.elections
            if let wiped = run.wiped, run.cluster.nodes[wiped].raft?.isVoter == true {
                replaced += 1
            }
        }
        #expect(changes > 100, "the runs must include voter changes")
        #expect(elections > 200, "the runs must include elections")
        #expect(replaced > 5, "wiped voters must rejoin")
    }

    @Test(arguments: [(3, 0, false), (3, 1, true), (5, 1, false), (1, 1, true), (5, 0, true)])
    func `Raft invariants hold under faults and the quorum recovers`(
        voters: Int, observers: Int, isDynamic: Bool
    ) {
        var elections = 0
        for seed in 1...60 as ClosedRange<UInt64> {
            var run = Run(
                voters: voters, observers: observers, isDynamic: isDynamic, seed: seed)
            for _ in 0..<2500 { run.step(faults: true) }
            let hasHealed = run.heal()
            #expect(hasHealed, "Q15: seed \(seed) does not recover")
            elections += run.cluster.check.elections
        }
        #expect(elections > 120, "the runs must include elections")
    }
}
