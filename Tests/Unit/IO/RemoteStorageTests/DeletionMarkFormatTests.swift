import Model
import RemoteStorage
import TestSupport
import Testing

/// The key under which version 0.1.0 marks a remote segment as deleted. The expected key must never change
/// (docs/design/formats.md).
@Suite("Frozen deletion mark")
struct DeletionMarkFormatTests {
    @Test func `the deletion mark of a remote segment keeps its key`() {
        let keys = RemoteObjectKeys(prefix: "p/")
        let name = RemoteSegmentName(
            topic: "t", topicID: UUID(high: 1, low: 2), partition: 3, startOffset: Offset(4),
            segmentID: UUID(high: 1, low: 3))
        let key = "p/t-AAAAAAAAAAEAAAAAAAAAAg/3/00000000000000000004-AAAAAAAAAAEAAAAAAAAAAw.deleted"
        #expect(keys.deletionMarkKey(of: name) == key)
        #expect(keys.parseDeletionMark(key) == name)
    }
}
