import InternalRecords
import Metadata
import Model
import Testing

@testable import Groups

@Suite("Committed offsets of deleted topics")
struct RetainedOffsetTests {
    private let id = TopicID(UUID(high: 7, low: 7))

    /// Returns an image in which the topic `t` is deleted. If `phase` is given, the topic is undeleted as `u`.
    private func image(
        _ phase: RestorePhase? = nil, at version: MetadataVersion = .newest
    ) throws -> MetadataImage {
        var image = MetadataImage()
        try image.apply(
            .featureLevel(
                FeatureLevelRecord(name: FeatureName.metadataVersion, featureLevel: version.level)))
        func set(_ key: String, _ value: String, in resource: ConfigResource) throws {
            var record = ConfigRecord()
            record.resourceType = resource.kind.rawValue
            record.resourceName = resource.name
            record.name = key
            record.value = value
            try image.apply(.config(record))
        }
        let state = ConfigResource(deletedTopic: id)
        try set(DeletedTopic.Key.name, "t", in: state)
        try set(DeletedTopic.Key.retainedSince, "0", in: state)
        guard let phase else { return image }
        let restore = DeletedTopicRestore(attempt: 1, phaseCode: phase.rawValue, name: "u")
        try set(DeletedTopic.Key.restore + ".0", restore.configValues()[0], in: state)
        if phase == .restoring { try set("u", id.description, in: .restoringTopics) }
        if phase == .restored {
            var record = TopicRecord()
            record.name = "u"
            record.topicID = UUID(high: 7, low: 8)
            try image.apply(.topic(record))
        }
        return image
    }

    private func apply(_ image: MetadataImage, to fixture: GroupCoordinatorFixture) {
        let (now, time) = (fixture.now, fixture.time)
        fixture.shard.image = image
        fixture.perform(
            fixture.shard.retainOffsets(
                ofDeletedTopicsIn: image, deleted: [:], now: now, time: time))
        fixture.perform(fixture.shard.restoreOffsets(in: image, now: now, time: time))
    }

    /// Returns a coordinator that has retained the offset 5 of the group `g`, and has then failed over.
    private func coordinatorWithRetainedOffset() throws -> GroupCoordinatorFixture {
        let fixture = GroupCoordinatorFixture()
        _ = fixture.commit(key: PartitionKey(id, 0))
        apply(try image(), to: fixture)
        return fixture.failOver()
    }

    @Test func `an offset is hidden while its topic is deleted and returns under the new name`()
        throws
    {
        let fixture = try coordinatorWithRetainedOffset()
        #expect(fixture.shard.offsets(of: "g").isEmpty)
        apply(try image(.restored), to: fixture)
        let restored = fixture.failOver().shard.offset(of: "g", "u", nil, 0)
        #expect(restored?.offset == Offset(5) && restored?.metadata == "m")
        #expect(fixture.shard.retainedOffsets.isEmpty)
    }

    @Test func `no offset is retained while the cluster can be rolled back to Kafka 3.4`() throws {
        let fixture = GroupCoordinatorFixture()
        _ = fixture.commit(key: PartitionKey(id, 0))
        apply(try image(at: MetadataVersion(8)), to: fixture)
        #expect(fixture.shard.retainedOffsets.isEmpty)
    }

    @Test func `a consumer that learns of the restored topic first receives the retained offset`()
        throws
    {
        let fixture = try coordinatorWithRetainedOffset()
        apply(try image(.restoring), to: fixture)
        #expect(fixture.shard.offset(of: "g", "u", nil, 0)?.offset == Offset(5))
    }

    @Test func `a failed write of a restored offset is repeated`() throws {
        let fixture = try coordinatorWithRetainedOffset()
        fixture.failure = .coordinatorNotAvailable
        apply(try image(.restored), to: fixture)
        fixture.advanceTime(.seconds(5))
        #expect(fixture.shard.offsets(of: "g").isEmpty)
        #expect(fixture.shard.offset(of: "g", "u", nil, 0)?.offset == Offset(5))
        fixture.failure = nil
        fixture.advanceTime(.seconds(1))
        #expect(fixture.shard.offsets(of: "g").map(\.topic) == ["u"])
        #expect(fixture.shard.retainedOffsets.isEmpty)
    }

    @Test func `an offset returns if all writes failed during the deletion and the undeletion`()
        throws
    {
        let fixture = GroupCoordinatorFixture()
        _ = fixture.commit(key: PartitionKey(id, 0))
        fixture.failure = .coordinatorNotAvailable
        apply(try image(), to: fixture)
        apply(try image(.restored), to: fixture)
        fixture.failure = nil
        fixture.advanceTime(.seconds(2))
        #expect(fixture.shard.offsets(of: "g").map(\.topic) == ["u"])
        #expect(fixture.shard.offset(of: "g", "u", nil, 0)?.offset == Offset(5))
    }

    @Test func `a retained offset is removed when its topic is purged`() throws {
        let fixture = try coordinatorWithRetainedOffset()
        #expect(!fixture.shard.retainedOffsets.isEmpty)
        apply(MetadataImage(), to: fixture)
        #expect(fixture.shard.retainedOffsets.isEmpty && fixture.shard.offsets(of: "g").isEmpty)
    }
}
