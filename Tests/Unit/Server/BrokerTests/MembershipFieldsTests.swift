import Bytes
import Controller
import Model
import TestSupport
import Testing
import Wire

@testable import ClusterMembership

@Suite struct MembershipFieldsTests {
    private func logEnd(epochCount: Int32) -> ReplicaLogEnd {
        ReplicaLogEnd(
            request: LogEndRequest(
                key: PartitionKey(TopicID(UUID(high: 1, low: 2)), 3), leaderEpoch: LeaderEpoch(40)),
            endOffset: Offset(100), highWatermark: Offset(90),
            epochEnds: (0..<epochCount).map {
                OffsetAndEpoch(offset: Offset(Int64($0) + 10), epoch: LeaderEpoch($0))
            })
    }

    @Test func `log ends in a heartbeat are decoded as they were encoded`() {
        let logEnds = [logEnd(epochCount: 0), logEnd(epochCount: 8)]
        #expect(MembershipFields.logEnds(in: MembershipFields.fields(logEnds)) == logEnds)
    }

    @Test func `a truncated list of log ends is ignored`() throws {
        let field = try #require(MembershipFields.fields([logEnd(epochCount: 2)]).first)
        for length in 0..<field.data.count {
            let truncated = RawTaggedField(tag: field.tag, data: field.data[0..<length])
            #expect(MembershipFields.logEnds(in: [truncated]).isEmpty)
        }
    }

    @Test func `a list of log ends that exceeds a limit is ignored`() {
        let tooMany = Array(repeating: logEnd(epochCount: 0), count: LogEndRequest.countMax + 1)
        for logEnds in [tooMany, [logEnd(epochCount: 9)]] {
            #expect(MembershipFields.logEnds(in: MembershipFields.fields(logEnds)).isEmpty)
        }
    }
}
