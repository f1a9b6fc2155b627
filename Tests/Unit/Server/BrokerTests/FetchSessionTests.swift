import Bytes
import Model
import Ports
import TestSupport
import Testing

@testable import Replicas

@Suite("Fetch sessions")
struct FetchSessionTests {
    private func target(_ partition: Int32, from offset: Offset = 0) -> FetchPartitionParams {
        FetchPartitionParams(
            key: FetchKey(topic: .name("orders"), partition: partition), fetchOffset: offset,
            maxBytes: 1000, currentLeaderEpoch: .none, lastFetchedEpoch: .none)
    }

    private func session(_ partitions: Range<Int32>) -> FetchSession {
        let session = FetchSession(id: 9, isFollower: false, usesTopicIDs: false, now: .zero)
        for partition in partitions { session.update(target(partition)) }
        return session
    }

    @Test func `a fetch session updates and removes partitions`() {
        let it = session(0..<3)
        it.update(target(1, from: 5))
        #expect(it.targets.map(\.fetchOffset) == [0, 5, 0])
        it.remove(target(0).key)
        it.remove(target(7).key)
        #expect(Set(it.targets.map(\.key.partition)) == [1, 2])
        it.update(target(2, from: 8))
        #expect(it.targets.first { $0.key.partition == 2 }?.fetchOffset == 8)
    }

    @Test func `a fetch session is empty after all its partitions are removed`() {
        let it = session(0..<2)
        it.remove(target(0).key)
        it.remove(target(1).key)
        #expect(it.targets.isEmpty && it.readOrder().isEmpty)
    }

    @Test func `a fetch session rotates its order to start after the last served partition`() {
        let it = session(0..<3)
        #expect(it.readOrder() == [0, 1, 2])
        it.recordLastServed(0)
        #expect(it.readOrder() == [1, 2, 0])
        it.recordLastServed(2)
        #expect(it.readOrder() == [0, 1, 2])
    }

    @Test
    func
        `a fetch session tracks the high watermark it last sent to a fetcher that reports its own`()
    {
        let it = session(0..<1)
        var fetchTarget = target(1, from: 9)
        fetchTarget.knownHighWatermark = 3
        it.update(fetchTarget)
        var result = FetchPartitionResult()
        result.highWatermark = 7
        #expect(it.targets[1].needsHighWatermark(result.highWatermark))
        _ = it.recordSent(result, at: 0)
        _ = it.recordSent(result, at: 1)
        #expect(it.targets.map(\.knownHighWatermark) == [Offset(.max), 7])
        #expect(!it.targets[1].needsHighWatermark(result.highWatermark))
        // The fetcher reports the old high watermark again, because a response can cross with its next request.
        it.update(fetchTarget)
        result.hasNewHighWatermark = it.targets[1].needsHighWatermark(result.highWatermark)
        #expect(it.recordSent(result, at: 1) == true)
        // The fetcher has no use for a high watermark beyond its own log end offset.
        fetchTarget.knownHighWatermark = 9
        #expect(!fetchTarget.needsHighWatermark(12))
        #expect(!it.targets[0].needsHighWatermark(12))
    }

    @Test func `a preferred read replica is included in every incremental fetch response`() {
        let it = session(0..<1)
        var result = FetchPartitionResult()
        result.preferredReplica = 2
        #expect(result.isUrgent)
        #expect(it.recordSent(result, at: 0) == true)
        #expect(it.recordSent(result, at: 0) == true)
    }

    @Test func `a fetch session omits an unchanged partition, except after an error`() {
        let it = session(0..<1)
        var result = FetchPartitionResult()
        result.highWatermark = 4
        #expect(it.recordSent(result, at: 0) == true)
        #expect(it.recordSent(result, at: 0) == false)
        #expect(it.recordSent(.failure(.notLeaderOrFollower), at: 0) == true)
        #expect(it.recordSent(result, at: 0) == true)
        result.records = [.bytes([1])]
        #expect(it.recordSent(result, at: 0) == true)
    }

    @Test func `the fetch session epoch starts at 1 and increments`() {
        let it = session(0..<1)
        #expect(it.epoch == 1)
        it.advanceEpoch()
        #expect(it.epoch == 2)
    }

    @Test(arguments: [0, 1, 715_827_881, 0x7fff_ffff, .max] as [UInt64])
    func `a fetch session ID is positive and identifies the shard that holds the session`(
        random: UInt64
    ) {
        for index in 0..<3 {
            var cache = FetchSessionCache(shardIndex: index, shardCount: 3)
            var next = random
            let session = cache.open(isFollower: false, usesTopicIDs: true, now: .zero) {
                defer { next &+= 1 }
                return next
            }
            #expect(cache.owner(of: session.id) == index)
        }
    }

    @Test func `eviction removes only the unused sessions of the requested kind`() {
        var cache = FetchSessionCache()
        var next: UInt64 = 0
        for (isFollower, seconds) in [(false, 0), (true, 0), (false, 100)] {
            _ = cache.open(
                isFollower: isFollower, usesTopicIDs: true, now: .zero + .seconds(seconds)
            ) {
                next += 1
                return next
            }
        }
        cache.evictUnused(ofFollowers: false, now: .zero + .seconds(121))
        #expect([1, 2, 3].map { cache[$0] != nil } == [false, true, true])
    }
}
