import InvariantChecking
import Metadata
import Model
import Ports
import Shares
import SimulatedIO
import TestSupport
import Testing
import WireMessages

@testable import Broker
@testable import Coordinators
@testable import RequestDispatch
@testable import ServerCore
@testable import Simulation

@Suite("Share state persister")
struct SharePersisterScenarioTests {
    private typealias Initialize = InitializeShareGroupStateRequest
    private typealias Read = ReadShareGroupStateRequest
    private typealias Write = WriteShareGroupStateRequest

    /// The responses to one request.
    private final class CollectedResponses<Response>: @unchecked Sendable {
        // SAFETY: The whole simulation runs on a single thread.
        var responses: [Response] = []
    }

    private func send<Request: ShareStateRequest>(
        _ node: SimulatedNode, _ request: Request
    ) -> CollectedResponses<Request.Response> {
        let collected = CollectedResponses<Request.Response>()
        node.run { server in
            server.shards[0].take().coordinatorManager.sharePersister.send(request) {
                collected.responses.append($0)
            }
        }
        return collected
    }

    /// Sends `request` through a broker's persister and expects results for all three partitions within `limit`.
    private func awaitResults<Request: ShareStateRequest>(
        _ fixture: ScenarioFixture, _ node: SimulatedNode, within limit: Duration = .seconds(5),
        _ request: Request
    ) throws -> [Request.Response.Topic.Part] {
        let collected = send(node, request)
        #expect(fixture.cluster.time.advance(atMost: limit) { !collected.responses.isEmpty })
        let results = try #require(collected.responses.first).results.flatMap(\.partitions)
        #expect(results.map(\.partition) == [0, 1, 2])
        return results
    }

    private func begin(
        _ seed: UInt64, settings: [String] = [], segmentBytes: Int? = nil, start: Int64 = -1
    ) throws -> (ScenarioFixture, [SimulatedNode], UUID) {
        var plan = ClusterSpec.separate(controllers: 3, brokers: 3)
        plan.settings =
            [
                "share.coordinator.state.topic.num.partitions=3", "request.timeout.ms=4000",
            ] + settings
        let fixture = ScenarioFixture(seed, plan, segmentBytes: segmentBytes)
        let brokers = fixture.cluster.nodes.filter(\.role.isBroker)
        let topic = try #require(fixture.newest?.topicID(named: fixture.workload.topic)).uuid
        let initialized = try awaitResults(
            fixture, brokers[0],
            Initialize(
                groupID: "g",
                topics: [
                    .init(
                        topicID: topic,
                        partitions: (0..<3).map { .init(partition: $0, startOffset: start) })
                ]))
        #expect(initialized.allSatisfy { $0.errorCode == .none })
        return (fixture, brokers, topic)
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
    private func coordinator(_ fixture: ScenarioFixture, _ topic: UUID) throws -> SimulatedNode {
        let image = try #require(fixture.newest)
        let key: Identifier = "g:\(topic):0"
        let state = try #require(image.topic(named: InternalTopics.shareState))
        let topicPartition = PartitionKey(
            state.id, CoordinatorPartitioner.partition(of: key, among: state.partitionCount))
        let leader = try #require(image.partition(topicPartition)?.leader)
        return try #require(fixture.cluster.nodes.first { $0.id == leader })
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>, [true, false])
    func `share state survives a share coordinator failover`(seed: UInt64, isKilled: Bool) throws {
        let (fixture, brokers, topic) = try begin(260 + seed)
        let written = try awaitResults(fixture, brokers[1], write(topic, leaderEpoch: 1, start: 10))
        #expect(written.allSatisfy { $0.errorCode == .none })
        let lost = try coordinator(fixture, topic)
        if isKilled { lost.kill() } else { lost.pause() }
        let other = try #require(brokers.first { $0 !== lost })
        let found = try awaitResults(fixture, other, read(topic, leaderEpoch: 2))
        for result in found {
            #expect(result.errorCode == .none)
            #expect(result.startOffset == 10)
            #expect(result.stateBatches.map(\.firstOffset) == [12])
        }
        let late = try awaitResults(fixture, other, write(topic, leaderEpoch: 1, start: 20))
        #expect(late.allSatisfy { $0.errorCode == .fencedLeaderEpoch })
        fixture.finish()
    }

    /// Clients are waiting for the persister's result, so it must not block indefinitely.
    @Test func `a share state write fails at the request timeout when no coordinator is available`()
        throws
    {
        let (fixture, brokers, topic) = try begin(270)
        for broker in brokers.dropFirst() { broker.pause() }
        let collected = send(brokers[0], write(topic, leaderEpoch: 1, start: 10))
        fixture.cluster.time.advance(.seconds(3))
        #expect(collected.responses.isEmpty)
        fixture.cluster.time.advance(.milliseconds(1100))
        let results = collected.responses.flatMap(\.results).flatMap(\.partitions)
        #expect(results.map(\.errorCode) == Array(repeating: .coordinatorNotAvailable, count: 3))
        for broker in brokers { broker.resume() }
        let later = try awaitResults(
            fixture, brokers[0], within: .seconds(15), write(topic, leaderEpoch: 1, start: 10))
        #expect(later.allSatisfy { $0.errorCode == .none })
        #expect(collected.responses.count == 1)
        fixture.finish()
    }

    /// Asks a partition leader to acquire at most one record for a member, and returns the number acquired.
    private func acquiredCount(
        by node: SimulatedNode, of key: PartitionKey, _ fixture: ScenarioFixture
    ) -> Int? {
        acquire(by: node, of: key, fixture, recordsMax: 1)?.count
    }

    private func acquire(
        by node: SimulatedNode, of key: PartitionKey, _ fixture: ScenarioFixture, recordsMax: Int
    ) -> SharePartitionResult? {
        let collected = CollectedResponses<SharePartitionResult>()
        let member = ShareSessionKey(group: "g", id: "m")
        node.run { server in
            let first = server.shards[0].take()
            #expect(throws: Never.self) {
                try first.context.node.shareSessions.withSessions {
                    sessions throws(ShareSessionError) in
                    guard !sessions.has(member) else { return }
                    _ = try sessions.begin(member, with: [key], on: 1)
                }
            }
            first.peers[first.context.node.shardIndex(of: key)].run { shard in
                let limits = ShareAcquireParams(
                    member: "m", recordsMax: recordsMax, isStrict: true, batchSize: 1)
                let request = ShareAcquireRequest(
                    member: member, options: limits, bytesMax: 10_000,
                    minOneBatch: true, isMeasuring: false)
                let results = shard.shares.acquire(
                    [ShareFetchPartitionEntry(index: 0, key: key)], request)
                collected.responses += results.map(\.1)
            }
        }
        fixture.cluster.time.advance(.milliseconds(10))
        return collected.responses.first
    }

    /// The isolated leader does not know that it was replaced, and members can still reach it.
    @Test func `an isolated leader stops delivering share records once it has been replaced`()
        throws
    {
        let (fixture, _, topic) = try begin(291)
        let key = PartitionKey(TopicID(topic), 0)
        let former = try fixture.leader()
        #expect(
            acquiredCount(by: former, of: key, fixture) == 0, "the share state is not loaded yet")
        fixture.cluster.time.advance(.seconds(2))
        #expect(acquiredCount(by: former, of: key, fixture) == 1)
        fixture.isolate(former)
        #expect(
            acquiredCount(by: former, of: key, fixture) == 1, "the leader's lease is still valid")
        let isReplaced = fixture.cluster.time.advance(atMost: .seconds(20)) {
            fixture.state(of: fixture.topicPartition)?.leader != former.id
        }
        #expect(isReplaced)
        #expect(acquiredCount(by: former, of: key, fixture) == 0)
        fixture.finish()
    }

    /// The corruption is in the header of the third batch. The first two batches are intact.
    @Test func `a share fetch returns the records before a corrupt batch and triggers a repair`()
        throws
    {
        let (fixture, _, topic) = try begin(
            293, settings: ["log.flush.offset.checkpoint.interval.ms=500"], segmentBytes: 2_048,
            start: 0)
        let leader = try fixture.leader()
        let batches = fixture.closedSegmentBatches(of: leader, atLeast: 4)
        let damaged = batches[2]
        let lengthOffset = 8
        #expect(
            leader.disk.flipBit(
                6, ofByte: damaged.bytes.lowerBound + lengthOffset, in: damaged.path))
        let checker = fixture.cluster.checker
        checker.recordCorruption(of: fixture.topicPartition, on: leader.id)
        var found: SharePartitionResult?
        for _ in 0..<100 where found?.acquired.isEmpty != false {
            found = acquire(
                by: leader, of: PartitionKey(TopicID(topic), 0), fixture, recordsMax: 100)
        }
        #expect(found?.acquired.first == AcquiredRecords(batches[0].offsets, deliveryCount: 1))
        let isRepaired = fixture.cluster.time.advance(atMost: .seconds(10)) {
            checker.unrepairedCorruption(of: [fixture.topicPartition]) == nil
        }
        #expect(isRepaired)
        fixture.finish()
    }

    /// Without controllers, no broker has a lease, but no leader can be replaced either.
    @Test func `a leader keeps delivering share records while all controllers are down`() throws {
        let (fixture, brokers, topic) = try begin(292)
        let key = PartitionKey(TopicID(topic), 0)
        let leader = try fixture.leader()
        #expect(acquiredCount(by: leader, of: key, fixture) == 0)
        fixture.cluster.time.advance(.seconds(2))
        for node in fixture.cluster.nodes where !brokers.contains(where: { $0 === node }) {
            node.kill()
        }
        fixture.cluster.time.advance(.seconds(15))
        let counts = (0..<20).map { _ in acquiredCount(by: leader, of: key, fixture) }
        #expect(counts.contains(1))
        fixture.finish()
    }

    /// The acknowledged state of one share partition.
    private struct AcknowledgedState {
        var start: Int64 = -1
        var offsets: Set<Int64> = []
    }

    /// The share coordinators prune their logs continuously and are killed or paused at random.
    @Test(arguments: 281...283 as ClosedRange<UInt64>)
    func `acknowledged share state survives log pruning and coordinator failures`(seed: UInt64)
        throws
    {
        let (fixture, brokers, topic) = try begin(
            seed,
            settings: [
                "share.coordinator.snapshot.update.records.per.snapshot=3",
                "share.coordinator.state.topic.prune.interval.ms=20",
                "share.coordinator.cold.partition.snapshot.interval.ms=20",
            ])
        var random = PRNG(seed: seed)
        var collected:
            [(
                part: Write.PartitionData,
                response: CollectedResponses<WriteShareGroupStateResponse>
            )] = []
        for round in 0..<400 as Range<Int64> {
            if random.next() % 40 == 0 {
                // Fail only one broker at a time, because `min.insync.replicas` is 2.
                for broker in brokers {
                    broker.resume()
                    broker.start()
                }
                #expect(fixture.cluster.waitUntilAllServing(within: .seconds(20)))
                #expect(fixture.waitUntilAllInSync(within: .seconds(20)))
                let struck = brokers[Int(random.next() % 3)]
                if random.next() % 2 == 0 { struck.kill() } else { struck.pause() }
            }
            let running = brokers.filter { $0.isRunning && !$0.isPaused }
            let start = random.next() % 4 == 0 ? round : -1
            let part = Write.PartitionData(
                partition: Int32(random.next() % 3), startOffset: start,
                stateBatches: [
                    .init(
                        firstOffset: round + 5, lastOffset: round + 5, deliveryState: 2,
                        deliveryCount: 1)
                ])
            let request = Write(
                groupID: "g", topics: [.init(topicID: topic, partitions: [part])])
            collected.append(
                (part, send(running[Int(random.next() % UInt64(running.count))], request)))
            fixture.cluster.time.advance(.milliseconds(Int64(random.next() % 20)))
        }
        fixture.finish()
        var kept = Array(repeating: AcknowledgedState(), count: 3)
        for (part, response) in collected
        where response.responses.first?.results[0].partitions[0].errorCode == ErrorCode.none {
            let number = Int(part.partition)
            kept[number].start = max(kept[number].start, part.startOffset)
            kept[number].offsets.insert(part.stateBatches[0].firstOffset)
        }
        #expect(kept.map(\.offsets.count).reduce(0, +) > 200)
        let found = try awaitResults(
            fixture, brokers[0], within: .seconds(10), read(topic, leaderEpoch: 1))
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
