import LogDirectories
import LogStorage
import Metadata
import Model
import Ports
import Raft
import TestSupport
import Testing

@testable import KRaftServer

@Suite("RaftDriver")
struct RaftDriverTests {
    @Test func `a single voter commits proposals and replays them after a crash`() throws {
        let quorum = try VirtualQuorum(1)
        try quorum.start(0)
        quorum.loop.run(.seconds(1)) { quorum.leader != nil }
        let client = try #require(quorum.members[0].client)
        for name in ["a", "b", "c"] {
            _ = try client.propose(
                [RecordingQuorumListener.record(name), RecordingQuorumListener.record(name)],
                in: client.raft.term)
        }
        #expect(quorum.members[0].listener.names == [], "Records commit only after a sync.")
        quorum.loop.run(.milliseconds(100))
        #expect(quorum.members[0].listener.names == ["a", "a", "b", "b", "c", "c"])

        quorum.kill(0)
        try quorum.start(0)
        quorum.loop.run(.seconds(1)) { quorum.leader != nil }
        #expect(quorum.members[0].listener.names == ["a", "a", "b", "b", "c", "c"])
    }

    @Test func `a request that arrives before the start waits for the start`() throws {
        let quorum = try VirtualQuorum(1)
        var leader: BrokerID?
        let vote = Raft.Request.VoteRequest(
            term: .zero, candidate: ReplicaKey(BrokerID(2)), voter: nil,
            position: OffsetAndEpoch(offset: .zero, epoch: LeaderEpoch(0)), isPreVote: true)
        try quorum.start(0) { driver in
            driver.received(.vote(vote), clusterID: quorum.clusterID) { response, _ in
                if case .vote(let reply) = response { leader = reply.knownLeader.leader }
            }
        }
        quorum.loop.run(.seconds(1))
        #expect(leader == BrokerID(1), "A sole voter elects itself when it starts.")
    }

    @Test func `a Raft listener can append records from within its callbacks`() throws {
        let quorum = try VirtualQuorum(3)
        for index in 0..<3 {
            try quorum.start(index)
            let client = try #require(quorum.members[index].client)
            let listener = quorum.members[index].listener
            func append(_ name: String, in term: Term) {
                let record = RecordingQuorumListener.record(name)
                let last = client.append([record], versions: .newest, in: term, at: nil)
                #expect(last?.next == client.logEndOffset)
            }
            listener.onActive = { append("first", in: $0) }
            listener.onCommit = { batch in
                guard let term = listener.activeIn, listener.names == ["first"] else { return }
                append("second", in: term)
            }
        }
        quorum.loop.run(.seconds(5)) { quorum.members.allSatisfy { $0.listener.names.count == 2 } }
        for member in quorum.members { #expect(member.listener.names == ["first", "second"]) }
    }

    @Test func `a new leader is elected within 500 ms after the leader is killed`() throws {
        let quorum = try VirtualQuorum(3)
        for index in 0..<3 { try quorum.start(index) }
        quorum.loop.run(.seconds(5)) { quorum.leader != nil }
        let first = try #require(quorum.leader)
        let driver = try #require(quorum.members[first].driver)
        for name in ["a", "b", "c"] {
            try quorum.propose(name, to: driver)
        }
        quorum.loop.run(.milliseconds(100))
        for member in quorum.members { #expect(member.listener.names == ["a", "b", "c"]) }

        let killed = quorum.loop.now
        quorum.kill(first)
        quorum.loop.run(.seconds(5)) { quorum.leader != nil }
        let second = try #require(quorum.leader)
        #expect(quorum.loop.now - killed < .milliseconds(500))
        let successor = try #require(quorum.members[second].driver)
        try quorum.propose("d", to: successor)

        try quorum.start(first)
        quorum.loop.run(.seconds(3))
        for member in quorum.members { #expect(member.listener.names == ["a", "b", "c", "d"]) }
        #expect(throws: RaftClient.ProposeError.self) {
            try quorum.members[first].client?.propose(
                [RecordingQuorumListener.record("x")], in: Term(1))
        }
    }

    @Test func `a follower behind the leader's log start offset receives a snapshot`() throws {
        let quorum = try VirtualQuorum(3)
        for index in 0..<3 { try quorum.start(index) }
        quorum.loop.run(.seconds(5)) { quorum.leader != nil }
        let leader = try #require(quorum.leader)
        let late = (leader + 1) % 3
        quorum.kill(late)
        let driver = try #require(quorum.members[leader].driver)
        let names = (0..<50).map { "record \($0)" }
        for name in names.prefix(25) {
            try quorum.propose(name, to: driver)
        }
        quorum.loop.run(.milliseconds(100))
        driver.retention = SnapshotRetention(bytesMax: 0, age: nil)
        quorum.takeSnapshot(leader)
        quorum.loop.run(.milliseconds(50))
        for name in names.suffix(25) {
            try quorum.propose(name, to: driver)
        }
        quorum.loop.run(.milliseconds(100))
        quorum.takeSnapshot(leader)
        quorum.loop.run(.milliseconds(50))
        #expect(driver.raft.log.snapshots.count == 1, "The older snapshot must be deleted.")
        #expect(driver.raft.log.start > .zero)

        try quorum.start(late)
        quorum.loop.run(.seconds(2))
        #expect(quorum.members[late].listener.snapshots == 1)
        #expect(quorum.members[late].listener.names == names)

        // After another restart, the follower loads the snapshot, and the leader its trimmed log, from local disk.
        quorum.kill(late)
        quorum.kill(leader)
        try quorum.start(late)
        try quorum.start(leader)
        quorum.loop.run(.seconds(5))
        for member in quorum.members { #expect(member.listener.names == names) }
    }

    /// The disk is full at the start, in the middle or at the end of the snapshot transfer.
    @Test(arguments: ["open", "write", "sync", "rename"])
    func `a snapshot download is retried until disk space is available`(operation: String) throws {
        let quorum = try VirtualQuorum(3)
        for index in 0..<3 { try quorum.start(index) }
        quorum.loop.run(.seconds(5)) { quorum.leader != nil }
        let leader = try #require(quorum.leader)
        let late = (leader + 1) % 3
        quorum.kill(late)
        let driver = try #require(quorum.members[leader].driver)
        driver.retention = SnapshotRetention(bytesMax: 0, age: nil)
        for name in ["a", "b"] {
            try quorum.propose(name, to: driver)
            quorum.loop.run(.milliseconds(100))
            quorum.takeSnapshot(leader)
            quorum.loop.run(.milliseconds(50))
        }
        #expect(driver.raft.log.start > .zero)

        let disk = quorum.members[late].disk
        var count = 0
        disk.fault = { tried, path in
            guard tried == operation, path.hasSuffix(".checkpoint.part") else { return nil }
            count += 1
            return .noSpace
        }
        try quorum.start(late)
        quorum.loop.run(.seconds(2))
        #expect(count > 1)
        #expect(quorum.members[late].listener.names == [])
        disk.fault = { _, _ in nil }
        quorum.loop.run(.seconds(2))
        #expect(quorum.members[late].listener.names == ["a", "b"])
    }

    @Test func `a snapshot write that fails on a full disk leaves no partial file`() throws {
        let quorum = try VirtualQuorum(1)
        try quorum.start(0)
        quorum.loop.run(.seconds(1)) { quorum.leader != nil }
        let member = quorum.members[0]
        let driver = try #require(member.driver)
        try quorum.propose("a", to: driver)
        quorum.loop.run(.milliseconds(100))
        member.disk.fault = { operation, path in
            operation == "write" && path.hasSuffix(".part") ? .noSpace : nil
        }
        var isWritten: Bool?
        driver.writeSnapshot(at: member.listener.position) {
            isWritten = $0
        } of: {
            []
        }
        quorum.loop.run(.milliseconds(100))
        #expect(isWritten == false)
        #expect(!member.disk.names(driver.store.directory).contains { $0.hasSuffix(".part") })
    }

    /// The leader's snapshot ends within the unreplicated records that this replica wrote as the previous leader.
    @Test func `a replica killed after downloading a snapshot drops its divergent log on restart`()
        throws
    {
        let quorum = try VirtualQuorum(3)
        for index in 0..<3 { try quorum.start(index) }
        quorum.loop.run(.seconds(5)) { quorum.leader != nil }
        let first = try #require(quorum.leader)
        let deposed = try #require(quorum.members[first].driver)
        let others = (0..<3).filter { $0 != first }
        for index in others { quorum.kill(index) }
        for _ in 0..<20 {
            try quorum.propose("lost", to: deposed)
        }
        quorum.loop.run(.milliseconds(100))
        quorum.kill(first)

        for index in others { try quorum.start(index) }
        quorum.loop.run(.seconds(5)) { quorum.leader != nil }
        let second = try #require(quorum.leader)
        let successor = try #require(quorum.members[second].driver)
        try quorum.propose("a", to: successor)
        quorum.loop.run(.milliseconds(100))
        quorum.takeSnapshot(second)
        quorum.loop.run(.milliseconds(100))
        let snapshot = try #require(successor.raft.log.latestSnapshot)
        #expect(snapshot.id.offset < deposed.raft.log.end)
        let path = successor.store.files.path(snapshot.id)
        let bytes = try #require(quorum.members[second].disk.contents(path))
        quorum.members[first].disk.write(bytes, to: path)

        try quorum.start(first)
        try quorum.propose("b", to: successor)
        quorum.loop.run(.seconds(3))
        for member in quorum.members { #expect(member.listener.names == ["a", "b"]) }
    }

    @Test
    func `a voter with a mismatched cluster ID is reported until its cluster ID is corrected`()
        throws
    {
        let quorum = try VirtualQuorum(2)
        try quorum.start(0)
        quorum.clusterID = "other"
        try quorum.start(1)
        quorum.loop.run(.seconds(2))
        #expect(quorum.leader == nil)
        let driver = try #require(quorum.members[0].driver)
        let cause = try #require(driver.clusterIDMismatch)
        #expect(cause.contains("localhost:9094") && cause.contains("test"))

        quorum.kill(1)
        quorum.clusterID = "test"
        try quorum.start(1)
        quorum.loop.run(.seconds(5)) { quorum.leader != nil }
        #expect(driver.clusterIDMismatch == nil)
    }

    @Test
    func `a different log origin is a fatal error only after the leader has committed a batch`()
        throws
    {
        let quorum = try VirtualQuorum(3)
        for index in 0..<3 { try quorum.start(index) }
        let drivers = quorum.members.compactMap(\.driver)
        quorum.loop.run(.seconds(5)) {
            drivers.contains { $0.raft.isLeader && $0.raft.log.end > .zero }
        }
        let leader = try #require(drivers.first { $0.raft.isLeader })
        func fetchError() -> ErrorCode? {
            var fetch = Raft.Request.FetchRequest(
                term: leader.raft.term, replica: ReplicaKey(BrokerID(4)), offset: Offset(1),
                lastEpoch: LeaderEpoch(1), highWatermark: nil, maxWait: .zero, maxBytes: 1_024)
            fetch.logOrigin = 1
            var error: ErrorCode?
            leader.received(.fetch(fetch), clusterID: quorum.clusterID) { response, _ in
                error = response.error
            }
            return error
        }
        #expect(leader.committedLogOrigin() == nil)
        #expect(fetchError() == .brokerNotAvailable)
        quorum.loop.run(.seconds(1)) { quorum.leader != nil }
        #expect(fetchError() == .inconsistentTopicId)
    }

    @Test func `a leader that shuts down hands over leadership within 100 ms`() throws {
        let quorum = try VirtualQuorum(3)
        for index in 0..<3 { try quorum.start(index) }
        quorum.loop.run(.seconds(5)) { quorum.leader != nil }
        let first = try #require(quorum.leader)
        let driver = try #require(quorum.members[first].driver)
        var hasHandedOver = false
        let began = quorum.loop.now
        driver.shutDown { hasHandedOver = true }
        quorum.loop.run(.seconds(5)) { hasHandedOver && quorum.leader != nil }
        #expect(hasHandedOver)
        #expect(quorum.leader != first)
        #expect(quorum.loop.now - began < .milliseconds(100))
    }

    /// The test kills nodes and cuts power at random times, including on all nodes at once. A record that any node
    /// delivered as committed must never be lost.
    @Test(arguments: 1...40 as ClosedRange<UInt64>)
    func `committed records survive random crashes and power failures`(seed: UInt64) throws {
        var random = PRNG(seed: seed)
        let quorum = try VirtualQuorum(3)
        quorum.syncLatency = .milliseconds(random.nextInt(12))
        for index in 0..<3 { try quorum.start(index) }
        var committed: [String] = []
        func check() {
            for member in quorum.members where member.driver != nil {
                let names = member.listener.names
                let common = min(names.count, committed.count)
                #expect(names.prefix(common) == committed.prefix(common))
                if names.count > committed.count { committed = names }
            }
        }
        for step in 0..<250 {
            quorum.loop.run(.milliseconds(random.nextInt(40)))
            if let leader = quorum.leader, let client = quorum.members[leader].client {
                _ = client.append(
                    [RecordingQuorumListener.record("\(step)")], versions: .newest,
                    in: client.raft.term, at: nil)
            }
            quorum.loop.run(.milliseconds(random.nextInt(5)))
            check()
            let index = random.nextInt(3)
            switch random.nextInt(25) {
            case 0: quorum.kill(index, losingPower: random.nextInt(2) == 0)
            case 1: for index in 0..<3 { quorum.kill(index, losingPower: true) }
            case 2...5:
                for index in 0..<3 where quorum.members[index].driver == nil {
                    try quorum.start(index)
                }
            case 6:
                guard let driver = quorum.members[index].driver else { break }
                driver.retention = SnapshotRetention(
                    bytesMax: Int64(random.nextInt(3_000)), age: nil)
                quorum.takeSnapshot(index)
            default: break
            }
        }
        for index in 0..<3 where quorum.members[index].driver == nil { try quorum.start(index) }
        quorum.loop.run(.seconds(5))
        let leader = try #require(quorum.leader)
        let driver = try #require(quorum.members[leader].driver)
        try quorum.propose("last", to: driver)
        quorum.loop.run(.seconds(1))
        check()
        #expect(committed.count > 5)
        for member in quorum.members { #expect(member.listener.names == committed) }
        #expect(committed.last == "last")
    }
}
