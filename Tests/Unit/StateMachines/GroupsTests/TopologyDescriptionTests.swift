import Bytes
import InternalRecords
import Metadata
import Model
import Testing

@testable import Groups

@Suite("Topology descriptions of streams groups (KIP-1331)")
struct TopologyDescriptionTests {
    private let fixture: GroupCoordinatorFixture
    private var member = FakeStreamsThread("one")
    private let description = SharedBytes(utf8: "description")

    init() throws {
        fixture = GroupCoordinatorFixture(
            GroupCoordinatorFixture.streamsSettingsWithoutDelay,
            image: try GroupCoordinatorFixture.image([("t", 2), ("r", 2), ("c", 2)]))
        fixture.sendHeartbeat(&member)
    }

    private func store(
        _ description: SharedBytes, from member: Identifier = "one", epoch: Int32 = 0
    )
        -> ErrorCode?
    {
        let request = TopologyDescriptionUpdate(
            groupID: "a", memberID: member, topologyEpoch: epoch, description: description)
        let ticket = fixture.submit { $0.updateTopologyDescription(request, $1, now: $2, time: $3) }
        guard case .error(let code, _) = fixture.replies[ticket] else { return nil }
        return code
    }

    @Test mutating func `a stored description survives a failover and causes no rebalance`() {
        #expect(member.reply.requestsTopologyDescription)
        #expect(store(description) == ErrorCode.none)
        let recordCount = fixture.log.count
        #expect(store(description) == ErrorCode.none)
        let next = fixture.failOver()
        next.sendHeartbeat(&member)
        #expect(next.shard.topologyDescription(ofStreams: "a") == description)
        #expect(!member.reply.requestsTopologyDescription && next.log.count == recordCount)
    }

    @Test mutating func `a new coordinator requests a missing description once from each member`() {
        let next = fixture.failOver()
        for isRequested in [true, false] {
            next.sendHeartbeat(&member)
            #expect(member.reply.requestsTopologyDescription == isRequested)
        }
    }

    @Test func `a description is rejected if it is too large, stale or not from a member`() {
        let limit = TopologyDescriptionUpdate.bytesMax
        #expect(store(description, from: "other") == .unknownMemberId)
        #expect(store(description, epoch: 1) == .invalidRequest)
        #expect(
            store(SharedBytes([UInt8](repeating: 0, count: limit + 1)))
                == .streamsTopologyDescriptionUpdateFailed)
        #expect(fixture.shard.topologyDescription(ofStreams: "a") == nil)
        #expect(store(SharedBytes([UInt8](repeating: 0, count: limit))) == ErrorCode.none)
    }

    @Test mutating func `a description outlives its members but not its topology`() {
        #expect(store(description) == ErrorCode.none)
        fixture.sendHeartbeat(&member) { $0.epoch = -1 }
        #expect(fixture.shard.topologyDescription(ofStreams: "a") == description)
        var changed = FakeStreamsThread("two")
        fixture.sendHeartbeat(&changed, running: .counting)
        #expect(changed.reply.requestsTopologyDescription)
        #expect(fixture.shard.topologyDescription(ofStreams: "a") == nil)
    }
}
