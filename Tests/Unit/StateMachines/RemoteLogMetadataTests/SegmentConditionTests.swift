import Model
import RemoteLogMetadata
import Testing

@Suite("The recorded conditions of remote segments")
struct SegmentConditionTests {
    private var bucket = Bucket()

    private func deletions(in log: RemoteLog) -> [UUID] {
        log.segmentsToDelete(
            RemoteRetention(age: nil, bytes: nil), durableStart: .zero, leaderEpoch: LeaderEpoch(0),
            now: Timestamp(0)
        ).map(\.id)
    }

    @Test mutating func `a damaged segment is deleted only after intact segments have replaced it`()
        throws
    {
        bucket.add(0..<10)
        let damaged = bucket.add(10..<20)
        bucket.add(20..<30)
        try bucket.record(.corruptObject, of: damaged)
        #expect(bucket.log(local: 0..<40).uploadedEnd == Offset(10))
        bucket.add(10..<15)
        #expect(deletions(in: bucket.log(local: 0..<40)).isEmpty)
        let replacement = bucket.add(15..<20)
        #expect(bucket.log(local: 0..<40).uploadedEnd == Offset(30))
        let log = bucket.log(local: 30..<40)
        #expect(
            log.part(at: Offset(17))?.segment.id == replacement && log.damagedSegments().isEmpty)
        #expect(deletions(in: log) == [damaged])
        bucket.update(damaged, to: .deleteStarted)
        #expect(bucket.list.deletedEnd == .zero)
    }

    @Test mutating func `damage is reported until the segment is intact again or has expired`()
        throws
    {
        let damaged = bucket.add(0..<10)
        bucket.add(10..<20)
        try bucket.record(.missingObject, of: damaged)
        let log = bucket.log(local: 20..<30)
        #expect(log.damagedSegments().map(\.id) == [damaged] && deletions(in: log).isEmpty)
        #expect(bucket.log(start: 10, local: 20..<30).damagedSegments().isEmpty)
        try bucket.record(.intact, of: damaged)
        #expect(bucket.log(local: 20..<30).damagedSegments().isEmpty)
    }

    @Test
    mutating func `a segment with other records is not deleted, and no log continues after it`()
        throws
    {
        let other = bucket.add(0..<20)
        #expect(bucket.log(local: 0..<15).leaderStart(in: LeaderEpoch(0))?.id == other)
        for condition in [SegmentCondition.otherRecords, .missingObject, .intact] {
            try bucket.record(condition, of: other)
            #expect(bucket.list.condition(of: other) == .otherRecords)
        }
        let log = bucket.log(local: 0..<15)
        #expect(log.leaderStart(in: LeaderEpoch(0)) == nil && log.uploadedEnd == .zero)
        bucket.add(0..<25)
        #expect(deletions(in: bucket.log(local: 25..<30)).isEmpty)
        #expect(
            bucket.list.followerStarts(atOrAbove: Offset(15), countMax: 2).map(\.endOffset) == [
                Offset(24)
            ])
    }

    @Test mutating func `only an unknown segment can be foreign`() throws {
        let unknown = UUID(high: 9, low: 9)
        try bucket.record(.foreign, of: unknown)
        let own = bucket.add(0..<10)
        try bucket.record(.foreign, of: own)
        #expect([unknown, own].map(bucket.list.condition) == [.foreign, .intact])
    }
}
