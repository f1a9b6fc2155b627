import Model
import RemoteLogMetadata
import Testing

@Suite struct GracePeriodTests {
    @Test func `the grace period starts with the first recorded deletion mark`() throws {
        var bucket = Bucket()
        let id = bucket.add(0..<10, state: .deleteStarted)
        let segment = try #require(bucket.list.segments.first)
        #expect(!bucket.list.isMarked(segment))
        var cache = bucket.cache
        for time: Int64 in [1_000, 5_000] {
            let change = RemoteLogEvent.Change.marked(
                id: id, time: Timestamp(time), customMetadata: nil)
            let value = try RemoteLogEvent(change, topic: "orders", partition: Bucket.key)
                .encoded(by: BrokerID(1), at: Timestamp(0))
            cache.apply(try #require(try RemoteLogEvent(decoding: value)))
        }
        let list = try #require(cache[Bucket.key])
        for (now, isKept) in [(Int64(0), true), (1_999, true), (2_000, false)] {
            #expect(list.isInGracePeriod(segment, of: .seconds(1), at: Timestamp(now)) == isKept)
        }
    }
}
