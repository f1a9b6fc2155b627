import Bytes
import Controller
import Model
import TestSupport
import Testing
import Wire
import WireMessages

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

    private func encoded(_ logEnds: [ReplicaLogEnd]) throws -> SharedBytes {
        var request = BrokerHeartbeatRequest()
        var writer = ByteWriter()
        request.replicaLogEnds = logEnds
        try request.encode(to: &writer, version: 2)
        return writer.finish()
    }

    private func decoded(_ bytes: SharedBytes, elementBudget: Int = 100_000) throws
        -> [ReplicaLogEnd]
    {
        var reader = ByteReader(bytes, elementBudget: elementBudget)
        return try BrokerHeartbeatRequest(from: &reader, version: 2).replicaLogEnds
    }

    @Test func `log ends in a heartbeat are decoded as they were encoded`() throws {
        let logEnds = [logEnd(epochCount: 0), logEnd(epochCount: 8)]
        #expect(try decoded(encoded(logEnds)) == logEnds)
    }

    @Test func `a truncated list of log ends makes the heartbeat malformed`() throws {
        // The only tagged field ends the request. Its value has 73 bytes, and the byte before the value is its size.
        let bytes = try encoded([logEnd(epochCount: 2)]).array
        let start = bytes.count - 73
        try #require(bytes[start - 1] == 73)
        for size in 1..<73 {
            let truncated =
                Array(bytes[..<(start - 1)]) + [UInt8(size)] + bytes[start..<start + size]
            #expect(throws: DecodeError.self) { try decoded(SharedBytes(truncated)) }
        }
    }

    @Test func `a list of log ends that exceeds a limit is ignored`() throws {
        let tooMany = Array(repeating: logEnd(epochCount: 0), count: LogEndRequest.countMax + 1)
        for logEnds in [tooMany, [logEnd(epochCount: 9)]] {
            #expect(try decoded(encoded(logEnds)).isEmpty)
        }
    }

    @Test func `the log ends count against the entry limit by their size and not by their number`()
        throws
    {
        let most = Array(repeating: logEnd(epochCount: 8), count: LogEndRequest.countMax)
        let bytes = try encoded(most)
        #expect(try decoded(bytes, elementBudget: 6_000) == most)
        #expect(throws: DecodeError.tooManyElements) { try decoded(bytes, elementBudget: 5_000) }
    }
}
