import Bytes
import Configuration
import InternalRecords
import Metadata
import Model
import Ports
import Raft
import Telemetry
import TestSupport
import Testing
import TextFormats
import Wire
import WireMessages

@testable import KRaftServer
@testable import KafkaAPIs
@testable import RequestDispatch
@testable import ServerCore

/// A quorum listener that records the commits, snapshots and leadership changes that a node delivers to it.
final class RecordingQuorumListener: QuorumListener {
    private(set) var names: [String] = []
    private(set) var position = MetadataPosition.start
    private(set) var snapshots = 0
    private(set) var activeIn: Term?
    private(set) var leadership = LeaderAndTerm(leader: nil, term: .zero)
    /// Callbacks that run when the node becomes the active leader and when a batch is committed.
    var onActive: ((Term) -> Void)?
    var onCommit: ((CommittedBatch) -> Void)?

    func snapshotLoaded(_ records: [MetadataRecord], endingAt position: MetadataPosition) {
        names = records.compactMap(Self.name)
        self.position = position
        snapshots += 1
    }

    func committed(_ batches: [CommittedBatch]) {
        for batch in batches {
            #expect(batch.baseOffset == position.lastOffset.next, "Batches must be contiguous.")
            names += batch.records.compactMap(Self.name)
            position = batch.position
            onCommit?(batch)
        }
    }

    func leadershipChanged(_ leadership: LeaderAndTerm, address: QuorumAddress?) {
        self.leadership = leadership
        if leadership.leader == nil { activeIn = nil }
    }

    func leadershipActive(
        in term: Term, after predecessor: PreviousLeaderExit?, wipedVoters: [BrokerID]
    ) {
        activeIn = term
        onActive?(term)
    }

    static func record(_ name: String) -> MetadataRecord {
        var record = FeatureLevelRecord()
        record.name = name
        record.featureLevel = 1
        return .featureLevel(record)
    }

    private static func name(_ record: MetadataRecord) -> String? {
        if case .featureLevel(let level) = record { level.name } else { nil }
    }
}

/// A quorum of `RaftDriver`s that run on in-memory disks and a virtual network.
final class VirtualQuorum {
    struct Member {
        let disk: MemoryFileSystem
        var driver: RaftDriver?
        var client: RaftClient?
        var listener = RecordingQuorumListener()
        var flusher: VirtualFlusher
        var isWriting = false
    }

    let loop = VirtualLoop()
    let network: VirtualNetwork
    var members: [Member] = []
    private let size: Int
    private var starts: UInt64 = 0
    /// The cluster ID of nodes that start after it is set.
    var clusterID = "test"
    /// The disk sync latency of nodes that start after it is set.
    var syncLatency = Duration.zero

    init(_ size: Int) throws {
        self.size = size
        network = VirtualNetwork(loop)
        for index in 0..<size {
            let disk = MemoryFileSystem(seed: UInt64(index + 1))
            try disk.createDirectory("/data", withParents: true)
            try disk.syncDirectory("/")
            members.append(Member(disk: disk, flusher: VirtualFlusher(loop, disk)))
        }
    }

    private func port(_ index: Int) -> UInt16 { UInt16(9093 + index) }

    func start(_ index: Int, beforeRaftStarts: (RaftDriver) -> Void = { _ in }) throws {
        starts += 1
        let voters = (0..<size).map { "\($0 + 1)@localhost:\(port($0))" }
        let properties = try Properties(
            parsing: """
                process.roles=controller
                node.id=\(index + 1)
                listeners=CONTROLLER://localhost:\(port(index))
                controller.listener.names=CONTROLLER
                controller.quorum.voters=\(voters.joined(separator: ","))
                log.dirs=/data
                """)
        let disk = members[index].disk
        let world = NodeEnvironment(
            fileSystem: disk, transport: network, entropy: VirtualEntropy(seed: starts),
            dataLoops: [loop], metadataLoop: loop)
        let logging = Logging(level: .error, clock: { Timestamp.none }, sink: { print($0) })
        let settings = try NodeConfiguration.parse(properties, hostName: "localhost")
        let node = Node(
            configuration: settings, world: world, clusterID: clusterID, logging: logging,
            metrics: Metrics(),
            security: try NodeSecurity(settings, network, log: logging.log("security")))
        let set = VoterSet(
            (0..<size).map { number in
                VoterSet.Voter(
                    ReplicaKey(BrokerID(Int32(number + 1))),
                    endpoints: [
                        .init(
                            listener: "CONTROLLER",
                            address: QuorumAddress(host: "localhost", port: port(number)))
                    ])
            })
        let configuration = Raft.Configuration(
            clusterID: clusterID, id: BrokerID(Int32(index + 1)),
            directoryID: DirectoryID(UUID(high: 9, low: UInt64(index + 500))), isController: true,
            staticVoters: set, endpoints: set[BrokerID(Int32(index + 1))]?.endpoints ?? [],
            listeners: ["CONTROLLER"])
        members[index].flusher = VirtualFlusher(loop, members[index].disk)
        members[index].flusher.latency = syncLatency
        members[index].listener = RecordingQuorumListener()
        members[index].isWriting = false
        let driver = try RaftDriver(
            node: node,
            store: try MetadataStore(directory: "/data", fileSystem: disk, now: loop.wallTime),
            flusher: members[index].flusher, configuration: configuration, loop: loop, seed: starts)
        let client = RaftClient(driver)
        members[index].client = client
        driver.snapshotFlusher = members[index].flusher
        client.listener = members[index].listener
        client.failed = { Issue.record("node \(index + 1) failed: \($0)") }
        members[index].driver = driver
        network.servers[port(index)] = { [weak driver] frame, reply in
            guard let driver else { return }
            Self.serve(frame, by: driver, reply)
        }
        beforeRaftStarts(driver)
        driver.start()
    }

    /// Simulates `kill -9`. The node sends no further messages. Unsynced writes survive in the page cache unless
    /// `losingPower` is true.
    func kill(_ index: Int, losingPower: Bool = false) {
        network.kill(port(index))
        members[index].flusher.isDead = true
        members[index].driver?.stop()
        (members[index].driver, members[index].client) = (nil, nil)
        members[index].disk.crash(keepEverything: !losingPower)
    }

    /// Makes a node write a snapshot of its committed records, unless its snapshot is current or a write is in
    /// progress.
    func takeSnapshot(_ index: Int) {
        guard let driver = members[index].driver, !members[index].isWriting else { return }
        let listener = members[index].listener
        guard listener.position.lastOffset.next > driver.raft.log.latestSnapshot?.id.offset ?? .zero
        else { return }
        let names = listener.names
        members[index].isWriting = true
        driver.writeSnapshot(at: listener.position) { [weak self] isWritten in
            #expect(isWritten)
            self?.members[index].isWriting = false
        } of: {
            names.map(RecordingQuorumListener.record)
        }
    }

    /// Appends a record through the client of `driver`, in the driver's current term.
    func propose(_ name: String, to driver: RaftDriver) throws {
        let client = try #require(members.first { $0.driver === driver }?.client)
        _ = try client.propose([RecordingQuorumListener.record(name)], in: driver.raft.term)
    }

    var leader: Int? {
        members.firstIndex { $0.driver?.raft.isLeader == true && $0.listener.activeIn != nil }
    }

    /// The ApiVersions response of a controller listener.
    private static var versions: ApiVersionsResponse {
        var response = ApiVersionsResponse()
        response.apiKeys = APITable.supported.entries.filter { $0.listeners.contains(.controller) }
            .map { entry in
                var advertised = ApiVersionsResponse.ApiVersion()
                advertised.apiKey = entry.key.rawValue
                advertised.minVersion = entry.versions.lowerBound
                advertised.maxVersion = entry.versions.upperBound
                return advertised
            }
        return response
    }

    private static func serve(
        _ frame: SharedBytes, by driver: RaftDriver, _ reply: @escaping (SharedBytes) -> Void
    ) {
        do {
            var reader = ByteReader(frame)
            let header = try RequestHeader(request: &reader)
            let version = header.requestApiVersion
            let correlation = header.correlationID
            func send(_ message: some ResponseMessage) {
                do {
                    reply(
                        try encodeResponse(message, version: version, correlationID: correlation))
                } catch { Issue.record(error) }
            }
            if header.apiKey == .apiVersions {
                send(Self.versions)
                return
            }
            var request: Raft.Request?
            var cluster: String?
            switch header.apiKey {
            case VoteRequest.apiKey:
                let body = try VoteRequest(from: &reader, version: version)
                (request, cluster) = (body.quorumRequest, body.clusterID)
            case BeginQuorumEpochRequest.apiKey:
                let body = try BeginQuorumEpochRequest(from: &reader, version: version)
                (request, cluster) = (body.quorumRequest, body.clusterID)
            case EndQuorumEpochRequest.apiKey:
                let body = try EndQuorumEpochRequest(from: &reader, version: version)
                (request, cluster) = (body.quorumRequest, body.clusterID)
            case FetchRequest.apiKey:
                let body = try FetchRequest(from: &reader, version: version)
                (request, cluster) = (body.quorumRequest(version: version), body.clusterID)
            case FetchSnapshotRequest.apiKey:
                let body = try FetchSnapshotRequest(from: &reader, version: version)
                (request, cluster) = (body.quorumRequest, body.clusterID)
            case UpdateRaftVoterRequest.apiKey:
                let body = try UpdateRaftVoterRequest(from: &reader, version: version)
                (request, cluster) = (body.quorumRequest, body.clusterID)
            default: break
            }
            guard let request else {
                Issue.record("The request is not a quorum request: \(header)")
                return
            }
            driver.received(request, clusterID: cluster) { response, bytes in
                switch response {
                case .vote(let response): send(VoteResponse(response, version: version))
                case .beginEpoch(let response):
                    send(BeginQuorumEpochResponse(response, version: version))
                case .endEpoch(let response):
                    send(EndQuorumEpochResponse(response, version: version))
                case .fetch(let response):
                    send(FetchResponse(response, records: bytes, version: version))
                case .fetchSnapshot(let response):
                    send(FetchSnapshotResponse(response, bytes: bytes, version: version))
                case .change(let response): send(UpdateRaftVoterResponse(response))
                case .features: Issue.record("Raft must not return a features response.")
                }
            }
        } catch { Issue.record(error) }
    }
}
