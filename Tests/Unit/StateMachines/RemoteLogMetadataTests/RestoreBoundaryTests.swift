import Model
import RemoteLogMetadata
import Testing

@Suite struct RestoreBoundaryTests {
    private let boundary = RestoreBoundary(
        topicID: Bucket.key.topicID, firstEpoch: LeaderEpoch(9),
        endOffsets: [Offset(100), Offset(7)])

    @Test
    func
        `only the source's segments that reach beyond the point or into the local log are excluded`()
    {
        let cases: [(end: Int64, epoch: Int32, localStart: Int64?, isExcluded: Bool)] = [
            (100, 8, nil, false), (101, 8, nil, true), (101, 9, nil, false), (80, 8, 80, false),
            (81, 8, 80, true), (81, 9, 80, false), (101, 8, 200, true),
        ]
        for (end, epoch, localStart, isExcluded) in cases {
            var bucket = Bucket()
            bucket.add(0..<end, epochs: [epoch: 0])
            let results = bucket.list.segments.map {
                boundary.excludes($0, of: 0, localStart: localStart.map { Offset($0) })
            }
            #expect(results == [isExcluded])
        }
    }

    @Test func `a boundary applies only to the topic for which the restore has written it`() {
        let (own, other) = (Bucket.key.topicID, TopicID(UUID(high: 3, low: 4)))
        #expect(RestoreBoundary(parsing: boundary.text, of: own) == boundary)
        for (text, id) in [(boundary.text, other), (boundary.text + "x", own), ("", own)] {
            #expect(RestoreBoundary(parsing: text, of: id) == nil)
        }
    }
}
