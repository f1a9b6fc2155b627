import Bytes
import Health
import InternalRecords
import LogStorage
import Metadata
import Model
import Ports
import Raft
import TestSupport
import Testing
import Wire
import WireMessages

@testable import ClusterMembership
@testable import Controller
@testable import KRaftServer
@testable import KafkaAPIs
@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
@testable import RequestPipeline
@testable import ServerCore

/// The tags and the bytes of the tagged fields that Martlet adds to Kafka's requests, responses and internal records.
/// Nodes of different versions exchange these fields during an upgrade, so an expected value must never change
/// (docs/design/formats.md).
@Suite("Frozen wire extensions")
struct ExtensionFormatTests {
    /// A client's connection that records the bytes that the broker sends.
    private final class RecordingConnection: Connection {
        let loop: any EventLoop
        let peer = "10.0.0.7:4711"
        let unsentByteCount = 0
        private(set) var received: [UInt8] = []
        init(_ loop: any EventLoop) { self.loop = loop }
        func send(_ pieces: [OutgoingChunk]) {
            for case .bytes(let bytes) in pieces { received += bytes.array }
        }
        func setReading(_ isReading: Bool) {}
        func close(discarding: Bool) {}
    }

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

    /// Returns the response to `request` from a broker that has the metadata `image`.
    private func response<Response: ResponseMessage>(
        to request: some RequestMessage, version: Int16, _ image: MetadataImage
    ) throws -> Response {
        let loop = ManualLoop()
        let shard = Shard(
            index: 0, loop: loop, node: try Node(on: loop), storage: BrokerStorage(directories: []))
        shard.context.image = image
        let server = RequestDispatcher(
            listener: ListenerContext(name: "PLAINTEXT", kind: .broker), shard: shard,
            table: .supported)
        let client = RecordingConnection(loop)
        let frame = try encodeRequest(request, version: version, correlationID: 1, clientID: nil)
        let connection = ClientConnection(server: server, connection: client)
        connection.received([frame.suffix(from: 4)], on: client)
        let body = SharedBytes(Array(client.received.dropFirst(4)))
        return try decodeResponse(Response.self, version: version, from: body).message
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
        let starts = EpochStartsField.field(listing: [.init(epoch: 1, startOffset: 2)])
        expect([starts], 0x4d57, "00000001 0000000000000002")
        #expect(EpochStartsField.entries(in: [starts]) == [.init(epoch: 1, startOffset: 2)])
    }

    @Test func `the tombstone removal end of a Fetch response keeps its encoding`() {
        var writer = ByteWriter()
        TombstoneRemovalField(end: 2).write(to: &writer)
        let bytes = writer.finish()
        #expect(bytes.array == [0xd8, 0x9a, 0x01, 8, 0, 0, 0, 0, 0, 0, 0, 2])
        #expect(
            TombstoneRemovalField(in: [RawTaggedField(tag: 0x4d58, data: bytes[4..<12])])?.end == 2)
    }

    @Test func `the log origin of a Fetch request for the metadata log keeps its encoding`() {
        var fetch = Raft.Request.FetchRequest(
            term: Term(1), replica: ReplicaKey(BrokerID(2)), offset: Offset(3),
            lastEpoch: LeaderEpoch(1), highWatermark: nil, maxWait: .zero, maxBytes: 4)
        fetch.logOrigin = 0x8102_0304
        let request = FetchRequest(fetch, clusterID: "a")
        expect(request.unknownTaggedFields, 0x4d6a, "81020304")
        #expect(request.quorumRequest(version: 17) == .fetch(fetch))
    }

    @Test func `the log origin is the CRC field of the metadata log's first batch`() throws {
        let quorum = try VirtualQuorum(1)
        try quorum.start(0)
        quorum.loop.run(.seconds(1)) { quorum.leader != nil }
        let driver = try #require(quorum.members[0].driver)
        let log = driver.store.log
        let batch = try log.read(
            from: .zero, upTo: log.logEndOffset, maxBytes: 1_024, minOneBatch: true
        ).load()
        // The CRC field starts at byte 17 of a record batch.
        #expect(driver.committedLogOrigin() == batch.integer(at: 17, as: UInt32.self))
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
        #expect(topic.attachment?.id == TopicID(id) && topic.attachment?.leaderEpoch == 3)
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

    @Test func `the metadata term of a DescribeCluster response keeps its encoding`() throws {
        var image = MetadataImage()
        image.advance(to: MetadataPosition(lastOffset: 1, term: 2, timestamp: 3))
        var request = DescribeClusterRequest()
        request.unknownTaggedFields = [RawTaggedField(tag: 0x4d77, data: .empty)]
        let described: DescribeClusterResponse = try response(to: request, version: 2, image)
        expect(described.unknownTaggedFields, 0x4d77, "00000002")
    }

    @Test func `the remote sizes of deleted topics keep their JSON`() throws {
        let idText = "AAAAAAAAAAEAAAAAAAAAAg"
        var image = MetadataImage()
        let layout = DeletedTopicLayout().configValues()[0]
        for (name, value) in [("name", "t"), ("retained.since.ms", "1"), ("layout.0", layout)] {
            let record = ConfigRecord(
                resourceType: ConfigResourceKind.deletedTopic.rawValue,
                resourceName: Identifier(idText), name: name, value: value)
            _ = try image.apply(.config(record))
        }
        var request = DescribeLogDirsRequest()
        request.unknownTaggedFields = [
            RawTaggedField(tag: 0x4d63, data: SharedBytes(utf8: "unknown,\(idText)"))
        ]
        let described: DescribeLogDirsResponse = try response(to: request, version: 4, image)
        let field = try #require(described.unknownTaggedFields.first { $0.tag == 0x4d63 })
        #expect(field.data.utf8 == #"[{"topicId":"\#(idText)","remoteSize":0}]"#)
    }

    @Test func `the fields of the remote log metadata records keep their encoding`() throws {
        var segment = RemoteLogSegmentMetadataRecord()
        segment.setTransactionIndexChecksum(0x8102_0304)
        expect(segment.unknownTaggedFields, 0x4d64, "81020304")
        #expect(try segment.transactionIndexChecksum() == 0x8102_0304)
        var update = RemoteLogSegmentMetadataUpdateRecord()
        update.setLogStart(2, leaderEpoch: 1)
        update.setMarkTime(3)
        expect(Array(update.unknownTaggedFields.prefix(1)), 0x4d62, "00000001 0000000000000002")
        expect(Array(update.unknownTaggedFields.dropFirst()), 0x4d65, "0000000000000003")
        let logStart = try #require(try update.logStart())
        #expect(logStart.offset == 2 && logStart.leaderEpoch == 1)
        #expect(try update.markTime() == 3)
    }

    @Test func `the description in a streams group's topology record keeps its encoding`() throws {
        // One subtopology "0" has the node "n" of type 1, with the source topic "t". There are no global stores.
        let bytes: [UInt8] = [2, 2, 0x30, 2, 2, 0x6e, 1, 2, 2, 0x74, 0, 1, 1, 0, 0, 1, 0]
        var topology = StreamsGroupTopologyValue()
        topology.unknownTaggedFields = [RawTaggedField(tag: 0x4d44, data: SharedBytes(bytes))]
        var reader = ByteReader(try #require(topology.encodedDescription))
        let description = try StreamsGroupDescribeResponse.TopologyDescription(
            from: &reader, version: 1)
        try reader.finish()
        let node = try #require(description.subtopologies.first?.nodes.first)
        #expect(description.subtopologies.map(\.subtopologyID) == ["0"])
        #expect(node.name == "n" && node.nodeType == 1 && node.sourceTopics == ["t"])
        topology.encodedDescription = SharedBytes([1, 1, 0])
        expect(topology.unknownTaggedFields, 0x4d44, "01 01 00")
    }

    /// `golden.txt` of `WireMessagesTests` has the bytes of the messages that have a schema.
    @Test func `the fields that hold a message with a schema or JSON keep their tags`() {
        #expect(DeletedTopicsCommand.tag == 0x4d32 && DeletedTopicReport.tag == 0x4d32)
        #expect(ClusterMirrorCommand.tag == 0x4da0 && MirroredAcls.tag == 0x4da0)
        #expect(ClusterMirrorQuery.tag == 0x4da1 && ClusterMirrorReport.tag == 0x4da1)
        #expect(GroupHistory.tag == 0x4d4c)
        #expect(NodeHealthData.tag == 0x4d79 && NodeHealthData.controllersTag == 0x4d7a)
        #expect(DescribeLogDirsRequest.remoteLogsTag == 0x4d61)
    }
}
