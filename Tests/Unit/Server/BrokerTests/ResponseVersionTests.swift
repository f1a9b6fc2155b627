import Bytes
import Model
import TestSupport
import Testing
import Wire
import WireMessages

@testable import KafkaAPIs
@testable import Raft
@testable import Replicas

@Suite("Version-dependent responses")
struct ResponseVersionTests {
    @Test(arguments: DescribeQuorumResponse.validVersions)
    func `DescribeQuorum encodes in every version, with directory IDs from v2`(version: Int16)
        throws
    {
        let key = ReplicaKey(BrokerID(1), DirectoryID(UUID(high: 7, low: 9)))
        let replica = QuorumDescription.Replica(
            key: key, logEnd: Offset(12), lastFetch: .none, lastCaughtUp: .none)
        let quorum = QuorumDescription(
            leader: BrokerID(1), term: Term(3), highWatermark: Offset(11), voters: [replica],
            observers: [replica], nodes: VoterSet([]))
        let response = DescribeQuorumHandler.response(quorum, version: version)
        let frame = try encodeResponse(response, version: version, correlationID: 1)
        #expect(frame.count > 4)
        let entry = response.topics[0].partitions[0]
        for state in entry.currentVoters + entry.observers {
            #expect((state.replicaDirectoryID == .zero) == (version < 2))
        }
    }

    @Test(arguments: TxnOffsetCommitRequest.validVersions)
    func `TxnOffsetCommit before v2 reports a loading coordinator as not available`(version: Int16)
    {
        let reported = TxnOffsetCommitHandler.clientError(.coordinatorLoadInProgress, to: version)
        #expect(reported == (version < 2 ? .coordinatorNotAvailable : .coordinatorLoadInProgress))
    }

    @Test func `Heartbeat and SyncGroup never return COORDINATOR_LOAD_IN_PROGRESS`() {
        #expect(HeartbeatHandler.clientError(.coordinatorLoadInProgress) == .none)
        #expect(SyncGroupHandler.clientError(.coordinatorLoadInProgress) == .rebalanceInProgress)
        for error in [ErrorCode.none, .notCoordinator] {
            #expect(HeartbeatHandler.clientError(error) == error)
            #expect(SyncGroupHandler.clientError(error) == error)
        }
    }

    @Test(
        arguments: [
            (-1, 0), (-2, 0), (-3, 7), (-4, 8), (-5, 9), (-6, 11), (-7, nil), (-99, nil), (0, 0),
        ] as [(Int64, Int16?)])
    func `each special ListOffsets timestamp has a minimum request version`(
        timestamp: Int64, version: Int16?
    ) {
        #expect(OffsetLookup.SpecialTimestamp.firstVersion(of: timestamp) == version)
    }
}
