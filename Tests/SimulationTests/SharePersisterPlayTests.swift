import Metadata
import Model
import Ports
import Shares
import TestSupport
import Testing
import WireMessages

@testable import Broker
@testable import Coordinators
@testable import RequestDispatch
@testable import ServerCore
@testable import ShareDelivery
@testable import Simulation

@Suite("Share state persister")
struct SharePersisterPlayTests {
    private typealias Initialize = InitializeShareGroupStateRequest
    private typealias Read = ReadShareGroupStateRequest
    private typealias Write = WriteShareGroupStateRequest

    /// The responses to one request.
    private final class Asked<Response>: @unchecked Sendable {
        // SAFETY: The whole simulation runs on a single thread.
        var responses: [Response] = []
    }

    private func ask<Request: ShareStateRequest>(
        _ node: SimulatedNode, _ request: Request
    ) -> Asked<Request.Response> {
        let asked = Asked<Request.Response>()
        node.run { server in
            server.shards[0].take().coordinatorManager.sharePersister.send(request) { asked.responses.append($0) }
        }
        return asked
    }

    /// Sends `request` through a broker's persister and expects results for all three partitions within `limit`.
    private func answer<Request: ShareStateRequest>(
        _ stage: Stage, _ node: SimulatedNode, within limit: Duration = .seconds(5),
        _ request: Request
    ) throws -> [Request.Response.Topic.Part] {
        let asked = ask(node, request)
        #expect(stage.cluster.time.pass(atMost: limit) { !asked.responses.isEmpty })
        let results = try #require(asked.responses.first).results.flatMap(\.partitions)
        #expect(results.map(\.partition) == [0, 1, 2])
        return results
    }

    private func begin(
        _ seed: UInt64, settings: [String] = [], segmentBytes: Int? = nil, start: Int64 = -1
    ) throws -> (Stage, [SimulatedNode], UUID) {
        var plan = ClusterPlan.separate(controllers: 3, brokers: 3)
        plan.settings =
            [
                "share.coordinator.state.topic.num.partitions=3", "request.timeout.ms=4000",
            ] + settings
        let stage = Stage(seed, plan, segmentBytes: segmentBytes)
        let brokers = stage.cluster.nodes.filter(\.role.isBroker)
        let topic = try #require(stage.newest?.topicID(named: stage.workload.topic)).uuid
        let made = try answer(
            stage, brokers[0],
            Initialize(
                groupID: "g",
                topics: [
                    .init(
                        topicID: topic,
                        partitions: (0..<3).map { .init(partition: $0, startOffset: start) })
                ]))
        #expect(made.allSatisfy { $0.errorCode == .none })
        return (stage, brokers, topic)
    }

    private func write(_ topic: UUID, leaderEpoch: Int32, start: Int64) -> Write {
        let parts = (0..<3 as Range<Int32>).map { number in
            Write.PartitionData(
                partition: number, leaderEpoch: leaderEpoch, startOffset: start,
                stateBatches: [
                    .init(
                        firstOffset: start + 2, lastOffset: start + 3, deliveryState: 2,
                        deliveryCount: 1)
                ])
        }
        return Write(groupID: "g", topics: [.init(topicID: topic, partitions: parts)])
    }

    private func read(_ topic: UUID, leaderEpoch: Int32) -> Read {
        let parts = (0..<3).map { Read.PartitionData(partition: $0, leaderEpoch: leaderEpoch) }
        return Read(groupID: "g", topics: [.init(topicID: topic, partitions: parts)])
    }

    /// Returns the broker that hosts the share coordinator for partition 0.
    private func coordinator(_ stage: Stage, _ topic: UUID) throws -> SimulatedNode {
        let image = try #require(stage.newest)
        let key: Identifier = "g:\(topic):0"
        let place = try #require(image.place(of: key, in: InternalTopics.shareState))
        let leader = try #require(image.partition(place)?.leader)
        return try #require(stage.cluster.nodes.first { $0.id == leader })
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>, [true, false])
    func `share state survives a share coordinator failover`(seed: UInt64, isKilled: Bool) throws {
        let (stage, brokers, topic) = try begin(260 + seed)
        let written = try answer(stage, brokers[1], write(topic, leaderEpoch: 1, start: 10))
        #expect(written.allSatisfy { $0.errorCode == .none })
        let lost = try coordinator(stage, topic)
        if isKilled { lost.kill() } else { lost.pause() }
        let other = try #require(brokers.first { $0 !== lost })
        let found = try answer(stage, other, read(topic, leaderEpoch: 2))
        for result in found {
            #expect(result.errorCode == .none)
            #expect(result.startOffset == 10)
            #expect(result.stateBatches.map(\.firstOffset) == [12])
        }
        let late = try answer(stage, other, write(topic, leaderEpoch: 1, start: 20))
        #expect(late.allSatisfy { $0.errorCode == .fencedLeaderEpoch })
        stage.finish()
    }

    /// Clients are waiting for the persister's result, so it must not block indefinitely.
    @Test func `a share state write fails at the request timeout when no coordinator is available`()
        throws
    {
        let (stage, brokers, topic) = try begin(270)
        for broker in brokers.dropFirst() { broker.pause() }
        let asked = ask(brokers[0], write(topic, leaderEpoch: 1, start: 10))
        stage.cluster.time.pass(.seconds(3))
        #expect(asked.responses.isEmpty)
        stage.cluster.time.pass(.milliseconds(1100))
        let results = asked.responses.flatMap(\.results).flatMap(\.partitions)
        #expect(results.map(\.errorCode) == Array(repeating: .coordinatorNotAvailable, count: 3))
        for broker in brokers { broker.resume() }
        let later = try answer(
            stage, brokers[0], within: .seconds(15), write(topic, leaderEpoch: 1, start: 10))
        #expect(later.allSatisfy { $0.errorCode == .none })
        #expect(asked.responses.count == 1)
        stage.finish()
    }

    /// Asks a partition leader to acquire at most one record for a member, and returns the number acquired.
    private func given(by node: SimulatedNode, of key: PartitionKey, _ stage: Stage) -> Int? {
        answer(by: node, of: key, stage, recordsMax: 1)?.count
    }

    private func answer(
        by node: SimulatedNode, of key: PartitionKey, _ stage: Stage, recordsMax: Int
    ) -> ShareAnswer? {
        let asked = Asked<ShareAnswer>()
        let member = ShareMember(group: "g", id: "m")
        node.run { server in
            let first = server.shards[0].take()
            #expect(throws: Never.self) {
                try first.context.node.shareSessions.use { sessions throws(ShareSessionRefusal) in
                    guard !sessions.has(member) else { return }
                    _ = try sessions.begin(member, with: [key], on: 1)
                }
            }
            first.peers[first.context.node.shardIndex(of: key)].run { shard in
                let wish = ShareWish(
                    member: "m", recordsMax: recordsMax, isStrict: true, batchSize: 1)
                let ask = ShareAsk(
                    member: member, wish: wish, bytesMax: 10_000,
                    takesOversized: true, isWeighing: false)
                let answers = shard.shares.give([SharePart(index: 0, key: key)], ask)
                asked.responses += answers.map(\.1)
            }
        }
        stage.cluster.time.pass(.milliseconds(10))
        return asked.responses.first
    }

    /// The isolated leader does not know that it was replaced, and members can still reach it.
    @Test func `an isolated leader stops delivering share records once it has been replaced`()
        throws
    {
        let (stage, _, topic) = try begin(291)
        let key = PartitionKey(TopicID(topic), 0)
        let former = try stage.leader()
        #expect(given(by: former, of: key, stage) == 0, "the share state is not loaded yet")
        stage.cluster.time.pass(.seconds(2))
        #expect(given(by: former, of: key, stage) == 1)
        stage.isolate(former)
        #expect(given(by: former, of: key, stage) == 1, "the leader's lease is still valid")
        let isReplaced = stage.cluster.time.pass(atMost: .seconds(20)) {
            stage.state(of: stage.place)?.leader != former.id
        }
        #expect(isReplaced)
        #expect(given(by: former, of: key, stage) == 0)
        stage.finish()
    }

    /// The corruption is in the header of the third batch. The first two batches are intact.
    @Test func `a share fetch returns the records before a corrupt batch and triggers a repair`()
        throws
    {
        let (stage, _, topic) = try begin(
            293, settings: ["log.flush.offset.checkpoint.interval.ms=500"], segmentBytes: 2_048,
            start: 0)
        let leader = try stage.leader()
        let batches = stage.sealedBatches(of: leader, atLeast: 4)
        let damaged = batches[2]
        let lengthOffset = 8
        #expect(
            leader.disk.flipBit(
                6, ofByte: damaged.bytes.lowerBound + lengthOffset, in: damaged.path))
        let checker = stage.cluster.checker
        checker.noteDamage(of: stage.place, on: leader.id)
        var found: ShareAnswer?
        for _ in 0..<100 where found?.acquired.isEmpty != false {
            found = answer(
                by: leader, of: PartitionKey(TopicID(topic), 0), stage, recordsMax: 100)
        }
        #expect(found?.acquired.first == AcquiredRecords(batches[0].offsets, deliveries: 1))
        let isMended = stage.cluster.time.pass(atMost: .seconds(10)) {
            checker.damage(of: [stage.place]) == nil
        }
        #expect(isMended)
        stage.finish()
    }

    /// Without controllers, no broker has a lease, but no leader can be replaced either.
    @Test func `a leader keeps delivering share records while all controllers are down`() throws {
        let (stage, brokers, topic) = try begin(292)
        let key = PartitionKey(TopicID(topic), 0)
        let leader = try stage.leader()
        #expect(given(by: leader, of: key, stage) == 0)
        stage.cluster.time.pass(.seconds(2))
        for node in stage.cluster.nodes where !brokers.contains(where: { $0 === node }) {
            node.kill()
        }
        stage.cluster.time.pass(.seconds(15))
        let counts = (0..<20).map { _ in given(by: leader, of: key, stage) }
        #expect(counts.contains(1))
        stage.finish()
    }

    /// The acknowledged state of one share partition.
    private struct Kept {
        var start: Int64 = -1
        var offsets: Set<Int64> = []
    }

    /// The share coordinators prune their logs continuously and are killed or paused at random.
    @Test(arguments: 281...283 as ClosedRange<UInt64>)
    func `acknowledged share state survives log pruning and coordinator failures`(seed: UInt64)
        throws
    {
        let (stage, brokers, topic) = try begin(
            seed,
            settings: [
                "share.coordinator.snapshot.update.records.per.snapshot=3",
                "share.coordinator.state.topic.prune.interval.ms=20",
                "share.coordinator.cold.partition.snapshot.interval.ms=20",
            ])
        var chance = PRNG(seed: seed)
        var asked: [(part: Write.PartitionData, response: Asked<WriteShareGroupStateResponse>)] = []
        for round in 0..<400 as Range<Int64> {
            if chance.next() % 40 == 0 {
                // Fail only one broker at a time, because `min.insync.replicas` is 2.
                for broker in brokers {
                    broker.resume()
                    broker.start()
                }
                #expect(stage.cluster.allServe(within: .seconds(20)))
                #expect(stage.isWhole(within: .seconds(20)))
                let struck = brokers[Int(chance.next() % 3)]
                if chance.next() % 2 == 0 { struck.kill() } else { struck.pause() }
            }
            let running = brokers.filter { $0.isRunning && !$0.isPaused }
            let start = chance.next() % 4 == 0 ? round : -1
            let part = Write.PartitionData(
                partition: Int32(chance.next() % 3), startOffset: start,
                stateBatches: [
                    .init(
                        firstOffset: round + 5, lastOffset: round + 5, deliveryState: 2,
                        deliveryCount: 1)
                ])
            let request = Write(
                groupID: "g", topics: [.init(topicID: topic, partitions: [part])])
            asked.append((part, ask(running[Int(chance.next() % UInt64(running.count))], request)))
            stage.cluster.time.pass(.milliseconds(Int64(chance.next() % 20)))
        }
        stage.finish()
        var kept = Array(repeating: Kept(), count: 3)
        for (part, answer) in asked
        where answer.responses.first?.results[0].partitions[0].errorCode == ErrorCode.none {
            let number = Int(part.partition)
            kept[number].start = max(kept[number].start, part.startOffset)
            kept[number].offsets.insert(part.stateBatches[0].firstOffset)
        }
        #expect(kept.map(\.offsets.count).reduce(0, +) > 200)
        let found = try answer(stage, brokers[0], within: .seconds(10), read(topic, leaderEpoch: 1))
        for (kept, found) in zip(kept, found) {
            #expect(found.startOffset >= kept.start)
            for offset in kept.offsets where offset >= found.startOffset {
                #expect(
                    found.stateBatches.contains {
                        $0.firstOffset <= offset && offset <= $0.lastOffset
                    })
            }
        }
    }
}
