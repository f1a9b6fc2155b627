import InternalRecords
import Testing

@testable import Metadata

@Suite("MetadataRecordVersions")
struct RecordVersionTests {
    private func records() throws -> [MetadataRecord] {
        var records: [MetadataRecord] = []
        for seed in 1...5 {
            var generator = MetadataRecordGenerator(seed: UInt64(seed))
            records += try generator.log(200)
        }
        return records
    }

    @Test func `the newest metadata version uses the highest version of every record`() throws {
        for record in try records() {
            #expect(MetadataRecordVersions.newest.version(of: record) == record.defaultVersion)
            #expect(MetadataRecordVersions.newest.strippingUnsupportedFields(record) == record)
        }
    }

    @Test(arguments: MetadataVersion.lowest.level...MetadataVersion.newest.level)
    func `metadata records round-trip through encoding at every metadata version`(level: Int16)
        throws
    {
        let versions = MetadataRecordVersions(metadata: MetadataVersion(level))
        for record in try records() {
            let stripped = versions.strippingUnsupportedFields(record)
            // Encoding would throw if a field that this version lacks had not been stripped.
            let bytes = try stripped.framed(version: versions.version(of: stripped))
            #expect(try MetadataRecord(framed: bytes) == stripped)
        }
    }

    @Test
    func `a metadata record's version increases at the metadata version that changed its schema`() {
        func versions(_ record: MetadataRecord) -> [Int16] {
            ([7, 8, 16, 17, 22, 23, 29, 30] as [Int16]).map {
                MetadataRecordVersions(metadata: MetadataVersion($0)).version(of: record)
            }
        }
        #expect(versions(.registerBroker(RegisterBrokerRecord())) == [1, 2, 2, 3, 3, 3, 3, 4])
        #expect(
            versions(.brokerRegistrationChange(BrokerRegistrationChangeRecord()))
                == [1, 1, 1, 2, 2, 2, 2, 3])
        #expect(versions(.partition(PartitionRecord())) == [0, 0, 0, 1, 1, 2, 2, 2])
        #expect(versions(.partitionChange(PartitionChangeRecord())) == [0, 0, 0, 1, 1, 2, 2, 2])
        #expect(versions(.topic(TopicRecord())) == Array(repeating: 0, count: 8))
    }
}
