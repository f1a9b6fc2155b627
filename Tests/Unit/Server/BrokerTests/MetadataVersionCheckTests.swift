import InternalRecords
import Metadata
import Model
import Testing

@testable import KRaftServer

@Suite("Detection of metadata from a newer version")
struct FormatCheckTests {
    private func level(_ name: String, _ level: Int16) -> MetadataRecord {
        var record = FeatureLevelRecord()
        record.name = name
        record.featureLevel = level
        return .featureLevel(record)
    }

    @Test func `an unsupported metadata.version or kraft.version level is reported as too new`() {
        let newest = MetadataVersion.newest.level
        let name = FeatureName.metadataVersion
        #expect(MetadataVersionCheck.unsupportedFeature(of: []) == nil)
        #expect(MetadataVersionCheck.unsupportedFeature(of: [level(name, newest)]) == nil)
        #expect(
            MetadataVersionCheck.unsupportedFeature(of: [level("x", 1), level(name, newest + 1)])
                == "metadata.version is \(newest + 1), but this version of Martlet supports up to "
                + "\(newest)")
        #expect(MetadataVersionCheck.unsupportedFeature(of: FeatureName.kraftVersion, at: 1) == nil)
        #expect(MetadataVersionCheck.unsupportedFeature(of: FeatureName.kraftVersion, at: 2) != nil)
    }

    @Test func `a starting node rejects an unknown or unsupported finalized feature`() {
        let check = MetadataVersionCheck.unsupportedFeature(among:)
        #expect(check(["metadata.version": 33, "share.version": 2, "future.version": 0]) == nil)
        #expect(check(["streams.version": 2])?.hasSuffix("supports up to 1") == true)
        #expect(check(["future.version": 1])?.hasSuffix("lacks that feature") == true)
    }

    @Test func `the level of a feature that does not affect the metadata format is ignored`() {
        #expect(MetadataVersionCheck.unsupportedFeature(of: [level("streams.version", 9)]) == nil)
    }
}
