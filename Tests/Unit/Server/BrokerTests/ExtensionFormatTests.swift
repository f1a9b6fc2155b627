import Bytes
import Health
import InternalRecords
import Metadata
import Model
import TestSupport
import Testing
import Wire
import WireMessages

@testable import ClusterMembership
@testable import Controller
@testable import KRaftServer
@testable import KafkaAPIs
@testable import Replicas
@testable import RequestPipeline

/// The tags and the bytes of the tagged fields that Martlet adds to Kafka's requests and responses. Nodes of different
/// versions exchange these fields during an upgrade, so an expected value must never change (docs/design/formats.md).
@Suite("Frozen wire extensions")
struct ExtensionFormatTests {
    private let id = UUID(high: 1, low: 2)
    private let idBytes = "0000000000000001 0000000000000002"
    private var logEndRequest: LogEndRequest {
        LogEndRequest(key: PartitionKey(TopicID(id), 3), leaderEpoch: LeaderEpoch(4))
    }

    /// Checks that `fields` is one field with `tag` and the bytes in `hex`, in which spaces are ignored.
    private func expect(
        _ fields: [RawTaggedField], _ tag: UInt32, _ hex: String,
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        let digits = fields.flatMap(\.data.array).map {
            String($0 >> 4, radix: 16) + String($0 & 15, radix: 16)
        }
        #expect(fields.map(\.tag) == [tag], sourceLocation: sourceLocation)
        #expect(digits.joined() == hex.filter { $0 != " " }, sourceLocation: sourceLocation)
    }

    @Test func `the fields of BrokerRegistration keep their encoding`() {
        let process = BrokerProcess(id: id, followsCleanShutdown: true, isRelocated: true)
        let field = MembershipFields.field(process, previousEpoch: BrokerEpoch(3))
        expect([field], 0x4d0a, "\(idBytes) 0000000000000003 01 00 01")
        #expect(MembershipFields.process(in: [field])?.process == process)
        expect([MembershipFields.duplicateVerdict], 0x4d0b, "")
    }

    @Test func `the fields of a BrokerHeartbeat request keep their encoding`() {
        let logEnd = ReplicaLogEnd(
            request: logEndRequest, endOffset: 6, highWatermark: 5,
            epochEnds: [OffsetAndEpoch(offset: 8, epoch: LeaderEpoch(7))])
        let fields = MembershipFields.fields([logEnd])
        expect(
            fields, 0x4d0c,
            "01 \(idBytes) 00000003 00000004 0000000000000006 0000000000000005 01 00000007 0000000000000008"
        )
        #expect(MembershipFields.logEnds(in: fields) == [logEnd])
        expect(MembershipFields.fields(echoing: [id]), 0x4d0d, "01 \(idBytes)")
        let report = PeerReachabilityReport(peers: [
            BrokerID(1): .reachable, BrokerID(2): .undecided, BrokerID(3): .unreachable,
        ])
        expect([report.field], 0x4d74, "00000001 00 00000002 01 00000003 02")
        #expect(PeerReachabilityReport(in: [report.field]) == report)
        expect([CommitRequest.field], 0x4d7b, "")
    }

    @Test func `the log start offsets of a BrokerHeartbeat request keep their encoding`() {
        let logEnds = [Offset(0), Offset(2)].map {
            ReplicaLogEnd(
                request: logEndRequest, startOffset: $0, endOffset: 6, highWatermark: 5,
                epochEnds: [])
        }
        let fields = MembershipFields.fields(logEnds)
        expect(Array(fields.dropFirst()), 0x4d0e, "02 0000000000000000 0000000000000002")
        #expect(MembershipFields.logEnds(in: fields) == logEnds)
    }

    @Test func `the fields of a BrokerHeartbeat response keep their encoding`() {
        var reply = BrokerHeartbeatReply(isCaughtUp: true, isFenced: false, shouldShutDown: false)
        reply.logEndRequests = [logEndRequest]
        reply.rejectedProcesses = [
            RejectedProcess(broker: BrokerID(5), processID: id, address: "h:1", isDuplicate: true)
        ]
        let fields = MembershipFields.fields(reply)
        expect(Array(fields.prefix(1)), 0x4d0c, "01 \(idBytes) 00000003 00000004")
        expect(Array(fields.dropFirst()), 0x4d0d, "01 00000005 \(idBytes) 01 03 683a31")
        #expect(MembershipFields.logEndRequests(in: fields) == reply.logEndRequests)
        #expect(MembershipFields.rejectedProcesses(in: fields) == reply.rejectedProcesses)
        let feedback = HeartbeatFeedback(committedOffset: 9, isUnreachable: true)
        expect([feedback.field], 0x4d75, "0000000000000009 01")
        #expect(HeartbeatFeedback(in: [feedback.field]) == feedback)
    }

    @Test func `the fields of Fetch keep their encoding`() {
        let disk = SlowDiskReport(
            directory: DirectoryID(id), path: "/d",
            confirmation: .init(latency: .milliseconds(4), reference: .milliseconds(3)))
        expect([disk.field], 0x4d53, "\(idBytes) 00000004 00000003 2f64")
        #expect(SlowDiskReport(in: [disk.field]) == disk)
        expect([ReferenceLatencyReport(latency: .milliseconds(5)).field], 0x4d55, "00000005")
        expect(
            [LogCopyField(follower: BrokerID(1), end: 2).field], 0x4d56, "00000001 0000000000000002"
        )
        #expect(QuorumProtocol.logOriginTag == 0x4d6a)
    }

    @Test func `the field of ListOffsets keeps its encoding`() {
        expect([FirstRecordLookup.field(requesting: [Offset(7)])], 0x4d54, "0000000000000007")
        let records: [FirstRecord] = [.written(at: Timestamp(3)), .unknown, .absent]
        expect(
            [FirstRecordLookup.field(reporting: records)], 0x4d54,
            "0000000000000003 ffffffffffffffff fffffffffffffffe")
    }

    @Test func `the fields of ApiVersions, Envelope and CreateTopics keep their encoding`() {
        let identity = NodeIdentity(nodeID: BrokerID(1), clusterID: "a")
        expect([identity.field], 0x4d4e, "00000001 e40c292c")
        expect([ForwardingID(id).field], 0x4d88, "41414141414141414141454141414141414141414167")
        var topic = CreateTopicsRequest.CreatableTopic()
        topic.attachment = (TopicID(id), LeaderEpoch(3))
        expect(topic.unknownTaggedFields, 0x4d66, "\(idBytes) 00000003")
    }

    @Test func `the fields of DescribeCluster keep their encoding`() {
        let report = BrokerHealthReport(
            brokerID: BrokerID(1), metadataAge: .milliseconds(2), isMetadataStale: true,
            metadataOffset: 3, metadataDigest: 4, problem: "p", unusableLogCount: 5)
        expect(
            [report.field], 0x4d76,
            "00000001 00000002 01 0000000000000003 0000000000000004 00000005 70")
        #expect(BrokerHealthReport(in: [report.field]) == report)
        expect([DuplicateBrokerField.field(address: "h:1")], 0x4d0f, "683a31")
    }

    /// `golden.txt` of `WireMessagesTests` has the bytes of the messages that have a schema.
    @Test func `the fields that hold a message with a schema or JSON keep their tags`() {
        #expect(DeletedTopicsCommand.tag == 0x4d32 && DeletedTopicReport.tag == 0x4d32)
        #expect(ClusterMirrorCommand.tag == 0x4da0 && MirroredAcls.tag == 0x4da0)
        #expect(ClusterMirrorQuery.tag == 0x4da1 && ClusterMirrorReport.tag == 0x4da1)
        #expect(GroupHistory.tag == 0x4d4c && MetadataPosition.termTag == 0x4d77)
        #expect(NodeHealthData.tag == 0x4d79 && NodeHealthData.controllersTag == 0x4d7a)
        #expect(DescribeLogDirsRequest.remoteLogsTag == 0x4d61)
        #expect(DescribeLogDirsRequest.deletedTopicsTag == 0x4d63)
    }
}
