import Model
import Raft
import Testing

@Suite("Voters that start with an empty log")
struct NewVoterTests {
    /// Returns a quorum of stopped nodes whose voters have never run.
    private func newQuorum(observers: Int = 0, isDynamic: Bool = false, seed: UInt64) -> TestQuorum
    {
        var quorum = TestQuorum(voters: 3, observers: observers, isDynamic: isDynamic, seed: seed)
        for index in 0..<3 { quorum.nodes[index].disk.isNewVoter = true }
        return quorum
    }

    /// Returns a running quorum that has committed 20 records, and the index of its leader.
    private func quorumWithRecords(
        observers: Int = 0, isDynamic: Bool = false, seed: UInt64
    ) throws -> (quorum: TestQuorum, leader: Int) {
        var quorum = newQuorum(observers: observers, isDynamic: isDynamic, seed: seed)
        for index in quorum.nodes.indices { quorum.start(index) }
        quorum.run(for: .seconds(5))
        let leader = try #require(quorum.leader)
        for value in 0..<20 { quorum.append(Int64(value), at: leader) }
        quorum.run(for: .seconds(2))
        #expect(quorum.nodes.allSatisfy { !$0.disk.isNewVoter })
        return (quorum, leader)
    }

    @Test(arguments: [false, true])
    func `empty voters form a quorum only after the last voter has started`(isDynamic: Bool) {
        var quorum = newQuorum(isDynamic: isDynamic, seed: 1)
        quorum.start(0)
        quorum.start(1)
        quorum.run(for: .seconds(20))
        #expect(quorum.nodes[..<2].allSatisfy { $0.raft?.term == .zero })
        #expect(quorum.nodes[0].raft?.newVoterWait == .voters([quorum.nodes[2].id]))
        quorum.start(2)
        quorum.run(for: .seconds(2))
        #expect(quorum.leader != nil)
    }

    @Test(arguments: 1...10, [false, true])
    func `two wiped voters elect the intact voter when it starts last`(
        seed: UInt64, isDynamic: Bool
    ) throws {
        var (quorum, intact) = try quorumWithRecords(isDynamic: isDynamic, seed: seed)
        let committed = quorum.check.committed
        for index in 0..<3 { quorum.crash(index) }
        for index in 0..<3 where index != intact { quorum.reformatAndStart(index) }
        quorum.run(for: .seconds(10))
        #expect(quorum.leader == nil)
        quorum.start(intact)
        quorum.run(for: .seconds(10))
        #expect(quorum.leader == intact)
        #expect(quorum.nodes.allSatisfy { $0.disk.entries.starts(with: committed) })
        #expect(quorum.nodes.allSatisfy { !$0.disk.isNewVoter })
    }

    @Test(arguments: 1...10)
    func `a wiped voter does not elect a lagging voter while the third voter is down`(seed: UInt64)
        throws
    {
        var (quorum, leader) = try quorumWithRecords(seed: seed)
        let (lagging, wiped) = ((leader + 1) % 3, (leader + 2) % 3)
        quorum.crash(lagging)
        quorum.append(99, at: leader)
        quorum.run(for: .seconds(1))
        quorum.crash(leader)
        quorum.crash(wiped)
        quorum.reformatAndStart(wiped)
        quorum.start(lagging)
        quorum.run(for: .seconds(20))
        #expect(quorum.leader == nil)
        quorum.start(leader)
        quorum.run(for: .seconds(10))
        #expect(quorum.leader == leader)
    }

    @Test func `wiped voters that restart with a part of the log still wait for all voters`() throws
    {
        var (quorum, intact) = try quorumWithRecords(seed: 1)
        for index in 0..<3 { quorum.crash(index) }
        for index in 0..<3 where index != intact {
            quorum.nodes[index].disk.entries.removeSubrange(5...)
            quorum.nodes[index].disk.isNewVoter = true
            quorum.start(index)
        }
        quorum.run(for: .seconds(20))
        #expect(quorum.leader == nil)
    }

    @Test func `the leader does not add a voter with the directory id of a replaced disk`() throws {
        var (quorum, leader) = try quorumWithRecords(isDynamic: true, seed: 1)
        let replaced = (leader + 1) % 3
        let former = quorum.key(replaced)
        quorum.crash(replaced)
        quorum.wipe(replaced)
        quorum.start(replaced)
        quorum.remove(former, at: leader)
        quorum.run(for: .seconds(2))
        let endpoints = TestQuorum.voter(replaced + 1).endpoints
        let rejected = quorum.request(
            .addVoter(.init(voter: former, endpoints: endpoints, waitsForCommit: true)), of: leader)
        quorum.run(for: .seconds(2))
        #expect(quorum.adminResponses[rejected]?.message?.contains("no longer fetches") == true)
        #expect(quorum.nodes[leader].raft?.voters.contains(former) == false)
        quorum.add(replaced, at: leader)
        quorum.run(for: .seconds(2))
        #expect(quorum.nodes[leader].raft?.voters.contains(quorum.key(replaced)) == true)
    }

    /// `distance` selects the voter to remove: the leader (0), the stopped voter (1) or the running follower (2).
    @Test(arguments: [0, 1, 2], [Duration.milliseconds(20), .seconds(10)])
    func `the leader removes a voter only if a majority of the remaining voters is fetching`(
        distance: Int, downtime: Duration
    ) throws {
        var (quorum, leader) = try quorumWithRecords(isDynamic: true, seed: 1)
        let removed = quorum.key((leader + distance) % 3)
        quorum.crash((leader + 1) % 3)
        quorum.run(for: downtime)
        let request = quorum.remove(removed, at: leader)
        quorum.run(for: .seconds(10))
        let response = try #require(quorum.adminResponses[request])
        let isSafe = distance == 1
        #expect(response.error == (isSafe ? ErrorCode.none : .requestTimedOut))
        #expect(isSafe || response.message?.contains("would stop the quorum") == true)
        #expect(quorum.leader == leader)
        #expect(quorum.nodes[leader].raft?.voters.contains(removed) == !isSafe)
    }

    @Test func `a new voter has caught up only when its log is durable up to the high watermark`()
        throws
    {
        var (quorum, leader) = try quorumWithRecords(seed: 1)
        let wiped = (leader + 1) % 3
        quorum.crash(wiped)
        quorum.reformatAndStart(wiped)
        let end = quorum.now + .seconds(5)
        while quorum.nodes[wiped].disk.isNewVoter, quorum.now < end { quorum.step(until: end) }
        #expect(!quorum.nodes[wiped].disk.isNewVoter)
        #expect(quorum.nodes[wiped].disk.durable >= quorum.check.committed.count)
    }

    @Test(arguments: [false, true])
    func
        `a voter that has copied the log can vote although the leader fails before its next response`(
            hasPartitionLogs: Bool
        ) throws
    {
        var (quorum, leader) = try quorumWithRecords(seed: 1)
        let wiped = (leader + 1) % 3
        quorum.crash(wiped)
        quorum.reformatAndStart(wiped)
        quorum.crash(wiped)
        quorum.nodes[wiped].disk.isNewVoter = !hasPartitionLogs
        quorum.nodes[wiped].disk.hasLostLogData = hasPartitionLogs
        quorum.start(wiped)
        let (end, count) = (quorum.now + .seconds(5), quorum.check.committed.count)
        while quorum.nodes[wiped].disk.durable < count, quorum.now < end { quorum.step(until: end) }
        quorum.crash(leader)
        quorum.run(for: .seconds(10))
        #expect(quorum.leader != nil)
    }

    @Test(arguments: 1...10)
    func `wiped voters do not form a quorum while a broker has a longer log`(seed: UInt64) throws {
        var (quorum, _) = try quorumWithRecords(observers: 1, seed: seed)
        for index in 0..<3 { quorum.crash(index) }
        for index in 0..<3 {
            quorum.nodes[index].configuration.isBroker = false
            quorum.reformatAndStart(index)
        }
        quorum.run(for: .seconds(20))
        #expect(quorum.leader == nil)
        let position = try #require(quorum.nodes[3].raft?.log.position)
        #expect(quorum.nodes[0].raft?.newVoterWait == .longerLog(on: quorum.nodes[3].id, position))
    }

    @Test(arguments: 1...3)
    func `a voter with a shortened log votes again only after it has synced the lost records`(
        seed: UInt64
    ) throws {
        var (quorum, leader) = try quorumWithRecords(seed: seed)
        let victim = (leader + 1) % 3
        let committed = quorum.nodes[victim].disk.durable
        quorum.crash(victim)
        quorum.nodes[victim].corrupt(from: committed - 1)
        quorum.start(victim)
        let end = quorum.now + .seconds(5)
        while quorum.nodes[victim].disk.hasLostLogData, quorum.now < end { quorum.step(until: end) }
        #expect(!quorum.nodes[victim].disk.hasLostLogData)
        #expect(quorum.nodes[victim].disk.durable >= committed)
    }

    @Test func `a voter that is known to have lost its log does not confirm a new cluster`() {
        var quorum = newQuorum(seed: 1)
        quorum.nodes[2].disk.hasLostLogData = true
        for index in 0..<3 { quorum.start(index) }
        quorum.run(for: .seconds(20))
        #expect(quorum.leader == nil)
        #expect(quorum.nodes[0].raft?.newVoterWait == .voters([quorum.nodes[2].id]))
    }

    @Test(arguments: 1...10)
    func `a first start that is interrupted after one election completes after a restart`(
        seed: UInt64
    ) throws {
        var quorum = newQuorum(seed: seed)
        for index in 0..<3 { quorum.start(index) }
        let end = quorum.now + .seconds(5)
        while quorum.leader == nil, quorum.now < end { quorum.step(until: end) }
        try #require(quorum.leader != nil)
        // The first record of the leader survives the crash with every second seed.
        for index in 0..<3 { quorum.crash(index, keeping: Int(seed % 2)) }
        quorum.network = []
        for index in 0..<3 { quorum.start(index) }
        quorum.run(for: .seconds(10))
        #expect(quorum.leader != nil)
        #expect(quorum.nodes.allSatisfy { !$0.disk.isNewVoter })
    }
}

extension TestQuorum {
    fileprivate var leader: Int? { nodes.firstIndex { $0.raft?.isLeader == true } }

    /// Gives a stopped voter an empty disk that is formatted like its first disk, and starts the voter.
    fileprivate mutating func reformatAndStart(_ index: Int) {
        check.wiped(nodes[index])
        nodes[index].disk = TestRaftDisk()
        nodes[index].disk.isNewVoter = true
        start(index)
    }

    /// Delivers one message, completes one fsync, or advances the time to the next deadline.
    fileprivate mutating func step(until end: Instant) {
        if let message = network.first {
            if nodes[message.to].raft == nil { fail(0) } else { deliver(0) }
        } else if let index = nodes.firstIndex(where: { !$0.syncs.isEmpty }) {
            finishSync(index)
        } else {
            advance(to: min(end, nextDeadline))
        }
    }

    fileprivate mutating func run(for duration: Duration) {
        let end = now + duration
        while now < end { step(until: end) }
    }
}
