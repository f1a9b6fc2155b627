import Bytes
import Model
import Ports
import RemoteStorage
import SimulatedIO
import TestSupport
import Testing

@Suite struct UploadedEndTests {
    typealias Fixture = RemoteStorageFixture

    private func uploadedEnd(in fixture: Fixture) throws -> Int64? {
        let (manager, name) = (try fixture.manager.get(), Fixture.name)
        let end = try fixture.wait {
            (completion: @escaping RemoteStorageManager.Completion<Offset?>) in
            manager.findUploadedEnd(
                topic: name.topic, topicID: name.topicID, partition: name.partition,
                completion: completion)
        }
        return end?.rawValue
    }

    private func upload(_ offsets: Range<Int64>, to fixture: Fixture) throws {
        let name = RemoteSegmentName(
            topic: Fixture.name.topic, topicID: Fixture.name.topicID,
            partition: Fixture.name.partition, startOffset: Offset(offsets.lowerBound),
            segmentID: Fixture.name.segmentID)
        let summary = SegmentSummary(
            endOffset: Offset(offsets.upperBound - 1), maxTimestamp: Timestamp(5), brokerID: 1,
            eventTime: Timestamp(6), leaderEpochs: [])
        let segment = SegmentUpload(
            name: name, summary: summary, log: .bytes(fixture.log), indexes: [:])
        let manager = try fixture.manager.get()
        let _: UploadedSegment = try fixture.wait { manager.upload(segment, completion: $0) }
    }

    @Test(arguments: Fixture.Variant.allCases)
    func `the uploaded end is read from a manifest that Aiven's plug-in wrote`(
        variant: Fixture.Variant
    ) throws {
        let fixture = try Fixture(variant)
        fixture.storeRecordedObjects()
        #expect(try uploadedEnd(in: fixture) == 112)
    }

    @Test func `an upload without a manifest does not count toward the uploaded end`() throws {
        let fixture = try Fixture(.plain)
        try fixture.upload()
        fixture.store[fixture.key(.manifest)] = nil
        #expect(try uploadedEnd(in: fixture) == nil)
    }

    @Test func `the uploaded end includes a later segment that overlaps many earlier segments`()
        throws
    {
        let fixture = try Fixture(.plain)
        fixture.store.pageSize = 4
        for index in Int64(0)..<10 { try upload(index * 10..<index * 10 + 10, to: fixture) }
        #expect(try uploadedEnd(in: fixture) == 100)
        try upload(5..<130, to: fixture)
        #expect(try uploadedEnd(in: fixture) == 130)
    }

    @Test func `the search for the uploaded end fails during an outage of the store`() throws {
        let fixture = try Fixture(.plain)
        fixture.store.outage = .unavailable
        #expect(failure { try uploadedEnd(in: fixture) } == "unavailable")
    }

    @Test func `the search for the uploaded end fails if the store repeats a listing page`() throws
    {
        let fixture = try Fixture(.plain)
        try fixture.upload()
        fixture.store.pageSize = 2
        #expect(try uploadedEnd(in: fixture) == 112)
        fixture.store.repeatsFirstPage = true
        #expect(failure { try uploadedEnd(in: fixture) } == "rejected")
    }
}
