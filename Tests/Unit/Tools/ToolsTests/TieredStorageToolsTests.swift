import Bytes
import Model
import Ports
import Records
import RemoteLogMetadata
import RemoteStorage
import TestSupport
import Testing

@testable import ClientTools

private func segment(_ offsets: Range<Offset>, id: UInt64 = 1, size: Int = 0) throws
    -> RemoteSegmentMetadata
{
    try #require(
        RemoteSegmentMetadata(
            id: UUID(high: 1, low: id), offsets: offsets, maxTimestamp: 0, size: Int32(size),
            leaderEpochs: [EpochStart(3, at: offsets.lowerBound)], hasTransactionIndex: false))
}

@Suite("Verification of remote segments")
struct RemoteLogVerificationTests {
    @Test func `offsets that no remote segment covers are gaps, also between overlapping segments`()
        throws
    {
        let segments = try [segment(5..<20), segment(8..<12), segment(15..<30), segment(40..<50)]
        func gaps(_ range: Range<Offset>) -> [Range<Offset>] {
            RemoteLogVerification.gaps(between: segments, in: range, epochEnds: [3: 100])
        }
        #expect(gaps(0..<60) == [0..<5, 30..<40, 50..<60])
        #expect(gaps(10..<30).isEmpty)
        #expect(gaps(10..<31) == [30..<31])
        #expect(gaps(35..<35).isEmpty)
    }

    @Test func `the records of a discarded history do not cover their offsets`() throws {
        let segments = try [segment(0..<20), segment(20..<30)]
        func gaps(_ ends: [LeaderEpoch: Offset]) -> [Range<Offset>] {
            RemoteLogVerification.gaps(between: segments, in: 0..<30, epochEnds: ends)
        }
        #expect(gaps([3: 30]).isEmpty)
        #expect(gaps([3: 15]) == [15..<30])
        #expect(gaps([3: Offset.none]) == [0..<30])
    }
}

@Suite("The plan of martlet sweep")
struct SweepPlanTests {
    private let keys = RemoteObjectKeys(prefix: "p/")
    private let topicID = TopicID(UUID(high: 2, low: 2))

    private func object(ofSegment id: UInt64, at time: Timestamp = 0) -> ObjectSummary {
        let name = RemoteSegmentName(
            topic: "t", topicID: topicID.uuid, partition: 0, startOffset: 0,
            segmentID: UUID(high: 1, low: id))
        return ObjectSummary(key: keys.key(.log, of: name), size: 1, modificationTime: time)
    }

    /// Returns the sweep plan for a bucket that contains `objects`, with the clock set to two hours after time 0.
    /// Each element of `histories` lists the metadata states that one remote segment has passed through.
    private func plan(_ objects: [ObjectSummary], _ histories: [[RemoteSegmentState]]) throws
        -> SweepPlan
    {
        var catalog = RemoteLogCatalog()
        for (id, states) in zip(UInt64(0)..., histories) {
            let added = try segment(0..<1, id: id)
            let changes: [RemoteLogEvent.Change] =
                [.added(added)]
                + states.map { .updated(id: added.id, state: $0, customMetadata: nil) }
            for change in changes {
                catalog.apply(
                    RemoteLogEvent(change, topic: "t", partition: PartitionKey(topicID, 0)))
            }
        }
        return SweepPlan(objects, keys: keys, catalog: catalog, now: 7_200_000)
    }

    @Test func `only a finished deletion makes the objects of a segment orphans`() throws {
        let objects = (0..<6).map { object(ofSegment: $0) }
        let plan = try plan(
            objects,
            [
                [], [.copyFinished], [.copyFinished, .deleteStarted],
                [.copyFinished, .deleteStarted, .deleteFinished],
                // Brokers ignore this invalid transition, and still serve the segment.
                [.copyFinished, .deleteFinished],
            ])
        #expect(plan.objectsOfDeletedSegments == [objects[3]])
        #expect(plan.unknownCount == 1)
        #expect(plan.quietTopics.map(\.objects) == [[0, 1, 2, 4].map { objects[$0] }])
    }

    @Test func `one new object excludes all objects of its topic from the sweep`() throws {
        let objects = [object(ofSegment: 0), object(ofSegment: 1, at: 7_000_000)]
        #expect(try plan(objects, [[.copyFinished], []]).quietTopics.isEmpty)
    }
}
