import Bytes
import Model
import Raft
import Testing

/// A simulated quorum of Raft state machines with in-memory disks and network. The caller controls message delivery and
/// loss, fsyncs and crashes. `RaftSafetyChecker` verifies the invariants after every step.
struct TestQuorum {
    struct Message {
        enum Content {
            case request(Raft.Request)
            case response(Raft.Response)
        }
        let from: Int
        let to: Int
        let id: Raft.RequestID
        let content: Content
        /// The incarnation of the requesting process. Request ids restart in each incarnation.
        let incarnation: Int
    }

    struct PendingRequest {
        let from: Int
        let id: Raft.RequestID
        let incarnation: Int
    }

    var nodes: [TestRaftNode] = []
    var network: [Message] = []
    var now = Instant(nanoseconds: 1_000_000_000)
    var incarnations: [Int] = []
    /// The directed links that drop all messages.
    var droppedLinks: Set<[Int]> = []
    private var pendingRequests: [UInt64: PendingRequest] = [:]
    private var nextToken: UInt64 = 0
    private var seed: UInt64
    var check = RaftSafetyChecker()
    /// The supported `kraft.version` range by node. A node without an entry supports all versions.
    var supported: [Int: ClosedRange<Int16>] = [:]
    /// The nodes whose disks are full.
    var full: Set<Int> = []
    /// The responses to admin requests, by request token.
    var adminResponses: [UInt64: Raft.Response.VoterChangeResponse] = [:]
    /// The Raft effects so far as lines of text, which scenario tests compare with the expected transcript.
    var transcript: [String] = []

    /// - Parameter joiners: how many of the observers are controllers, which may become voters.
    init(
        voters: Int, observers: Int = 0, joiners: Int = 0, isDynamic: Bool = false,
        isAutoJoinEnabled: Bool = false, seed: UInt64
    ) {
        self.seed = seed
        let set = VoterSet(
            (1...voters).map { Self.voter($0, isDynamic ? Self.directory($0) : .zero) })
        for number in 1...(voters + observers) {
            var configuration = Raft.Configuration(
                clusterID: "toy", id: BrokerID(Int32(number)),
                directoryID: Self.directory(number), isController: number <= voters + joiners,
                staticVoters: isDynamic ? .empty : set,
                bootstrapServers: isDynamic
                    ? (1...voters).map { QuorumAddress(host: "n\($0)", port: 9093) } : [],
                endpoints: number <= voters + joiners ? Self.voter(number).endpoints : [],
                listeners: ["CONTROLLER"])
            configuration.isAutoJoinEnabled = isAutoJoinEnabled && number > voters
            configuration.fetchBytesMax = 64
            nodes.append(
                TestRaftNode(
                    id: configuration.id, configuration: configuration,
                    formatted: isDynamic && number <= voters ? set : nil))
            incarnations.append(0)
        }
    }

    static func directory(_ number: Int) -> DirectoryID {
        DirectoryID(UUID(high: 0xd1, low: UInt64(1000 + number)))
    }

    /// Returns the directory id of the disk that replaces a wiped one.
    static func secondDirectory(_ number: Int) -> DirectoryID {
        DirectoryID(UUID(high: 0xd2, low: UInt64(1000 + number)))
    }

    static func voter(
        _ number: Int, _ directory: DirectoryID? = nil, isMoved: Bool = false
    ) -> VoterSet.Voter {
        let address = QuorumAddress(host: "n\(number)", port: isMoved ? 9193 : 9093)
        return VoterSet.Voter(
            ReplicaKey(BrokerID(Int32(number)), directory ?? Self.directory(number)),
            endpoints: [.init(listener: "CONTROLLER", address: address)])
    }

    // MARK: Events

    mutating func start(_ index: Int) {
        seed &+= 0x9e37_79b9
        incarnations[index] += 1
        nodes[index].start(now: now, seed: seed)
        check.started(nodes[index])
        perform(index)
    }

    mutating func takeToken() -> UInt64 {
        nextToken += 1
        return nextToken
    }

    mutating func crash(_ index: Int, keeping unsynced: Int = 0) {
        nodes[index].crash(keeping: unsynced)
        pendingRequests = pendingRequests.filter { $0.value.from != index }
        check.crashed(nodes[index])
    }

    mutating func deliver(_ position: Int) {
        let message = network.remove(at: position)
        guard !droppedLinks.contains([message.from, message.to]), nodes[message.to].raft != nil
        else {
            return
        }
        let (now, to) = (now, message.to)
        switch message.content {
        case .request(.features):
            // The driver responds to ApiVersions without involving the state machine.
            let features = Raft.Response.FeaturesResponse(
                kraftVersions: supported[to] ?? 0...1,
                supportsVoteAPI: nodes[to].configuration.isController)
            network.append(
                Message(
                    from: to, to: message.from, id: message.id,
                    content: .response(.features(features)), incarnation: message.incarnation))
            return
        case .request(let request):
            nextToken += 1
            let token = Raft.RequestToken(nextToken)
            pendingRequests[nextToken] = PendingRequest(
                from: message.from, id: message.id, incarnation: message.incarnation)
            let wallTime = Timestamp(now.nanoseconds / 1_000_000)
            nodes[to].apply {
                $0.requestReceived(
                    request, token: token, clusterID: "toy", now: now, wallTime: wallTime, &$1)
            }
        case .response(let response):
            guard message.incarnation == incarnations[to] else { return }
            nodes[to].apply { $0.responseReceived(response, to: message.id, now: now, &$1) }
        }
        perform(to)
    }

    /// Drops a message and, if it is a request, reports the failure to its sender.
    mutating func fail(_ position: Int) {
        let message = network.remove(at: position)
        guard case .request = message.content, message.incarnation == incarnations[message.from]
        else { return }
        let now = now
        nodes[message.from].apply { $0.requestFailed(message.id, now: now, &$1) }
        perform(message.from)
    }

    mutating func loseConnection(of index: Int, to peer: Int) {
        let (now, id) = (now, nodes[peer].id)
        nodes[index].apply { $0.connectionLost(to: .replica(id), now: now, &$1) }
        perform(index)
    }

    mutating func finishSync(_ index: Int) {
        nodes[index].finishSync(now: now)
        perform(index)
    }

    mutating func append(_ value: Int64, at index: Int) {
        guard let raft = nodes[index].raft, raft.isLeader else { return }
        let entry = TestLogEntry(term: raft.term.rawValue, kind: .data, value: value)
        nodes[index].append([entry], now: now)
        perform(index)
    }

    mutating func apply(_ index: Int, _ event: (inout Raft, Instant, inout [Raft.Effect]) -> Void) {
        let now = now
        nodes[index].apply { event(&$0, now, &$1) }
        perform(index)
    }

    /// Takes a snapshot of the node's committed entries and deletes the log below it.
    mutating func snapshot(_ index: Int) {
        let node = nodes[index]
        guard node.raft != nil, node.highWatermark > node.disk.start else { return }
        let end = node.highWatermark
        let id = OffsetAndEpoch(
            offset: Offset(Int64(end)), epoch: LeaderEpoch(node.disk.entries[end - 1].term))
        let bytes = TestLogEntry.encode(node.disk.entries.prefix(end))
        nodes[index].disk.snapshots = [id: bytes]
        nodes[index].disk.oldestSnapshot = id
        nodes[index].disk.start = end
        nodes[index].disk.durable = max(end, node.disk.durable)
        if node.disk.durable < end, let raft = node.raft {
            // A snapshot makes its entries durable only from the next startup, so fsync the log first.
            nodes[index].disk.durable = node.disk.entries.count
            nodes[index].apply { [now] in $0.synced(raft.log.syncMark, now: now, &$1) }
        }
        nodes[index].apply { raft, _ in
            raft.snapshotCreated(.init(id: id, bytes: Int64(bytes.count)))
            raft.logStartAdvanced(to: id.offset, oldest: id)
        }
        perform(index)
    }

    /// The earliest deadline of any running node.
    var nextDeadline: Instant {
        nodes.compactMap { $0.raft?.nextDeadline(after: now) }.min() ?? .distantFuture
    }

    mutating func advance(to instant: Instant) {
        let before = now
        now = max(now, instant)
        for index in nodes.indices {
            guard let raft = nodes[index].raft, raft.nextDeadline(after: before) <= now else {
                continue
            }
            apply(index) { $0.deadlineReached(now: $1, &$2) }
        }
    }

    // MARK: Effects

    /// Performs the node's pending effects in order. `limit` stops early, to simulate a crash.
    mutating func perform(_ index: Int, limit: Int = .max) {
        var left = limit
        while left > 0, !nodes[index].pending.isEmpty {
            left -= 1
            perform(nodes[index].pending.removeFirst(), at: index)
        }
        check.verify(nodes)
    }

    private mutating func perform(_ effect: Raft.Effect, at index: Int) {
        let now = now
        if let line = Self.describe(effect) {
            transcript.append("\(nodes[index].id.rawValue) \(line)")
        }
        switch effect {
        case .persist(let state):
            check.persisted(state, over: nodes[index].disk.election, by: nodes[index].id)
            nodes[index].disk.election = state
        case .send(let id, to: _, at: let address, let request):
            guard let number = Int(address.host.dropFirst()) else { return }
            network.append(
                Message(
                    from: index, to: number - 1, id: id, content: .request(request),
                    incarnation: incarnations[index]))
        case .cancel: break
        case .reply(let token, let response):
            check.replied(response, to: index)
            sendResponse(token, from: index, response)
        case .replyWithRecords(let token, let response, let range, maxBytes: let maxBytes):
            let count = max(1, maxBytes / 13)
            let end = min(Int(range.upperBound.rawValue), Int(range.lowerBound.rawValue) + count)
            let entries = nodes[index].disk.entries[Int(range.lowerBound.rawValue)..<end]
            sendResponse(
                token, from: index,
                .fetch(
                    .init(
                        knownLeader: response.knownLeader, highWatermark: response.highWatermark,
                        logStart: response.logStart,
                        outcome: .records(TestLogEntry.encode(entries)))))
        case .replyWithSnapshot(let token, let response, let range):
            guard let bytes = nodes[index].disk.snapshots[response.id] else { return }
            sendResponse(
                token, from: index,
                .fetchSnapshot(
                    .init(
                        knownLeader: response.knownLeader, id: response.id, size: response.size,
                        position: response.position,
                        bytes: bytes[Int(range.lowerBound)..<Int(range.upperBound)])))
        case .appendLeaderChange(let change): append(change, at: index)
        case .appendVoters(let record): append(record, at: index)
        case .appendFetched(let bytes, at: let offset, term: _):
            #expect(Int(offset.rawValue) == nodes[index].disk.entries.count)
            nodes[index].append(TestLogEntry.decode(bytes), now: now)
        case .truncate(to: let end):
            check.truncated(nodes[index], to: Int(end.rawValue))
            nodes[index].disk.entries.removeSubrange(Int(end.rawValue)...)
            nodes[index].disk.durable = min(nodes[index].disk.durable, Int(end.rawValue))
        case .beginSnapshot, .abandonSnapshot: nodes[index].download = []
        case .writeSnapshot(_, position: let position, let bytes):
            #expect(Int(position) == nodes[index].download.count)
            nodes[index].download += bytes.array
        case .installSnapshot(let id, size: let size):
            install(id, size: size, at: index)
        case .highWatermarkAdvanced(to: let offset):
            check.advanced(&nodes, index, to: Int(offset.rawValue))
        case .newVoterCaughtUp: nodes[index].disk.isNewVoter = false
        case .lostLogDataRecovered: nodes[index].disk.hasLostLogData = false
        case .leadershipChanged(let leadership):
            check.observedLeadership(leadership, node: nodes[index].id)
        case .report(let report):
            check.reported(report)
        }
    }

    private mutating func append(_ change: Raft.LeaderChange, at index: Int) {
        check.elected(nodes[index], in: change.term)
        let term = change.term.rawValue
        var entries = [TestLogEntry(term: term, kind: .leaderChange, value: Int64(index))]
        if let bootstrap = change.bootstrap {
            entries.append(TestLogEntry(term: term, kind: .kraftVersion, value: 1))
            entries.append(
                TestLogEntry(term: term, kind: .voters, value: TestLogEntry.value(bootstrap.voters))
            )
        }
        nodes[index].append(entries, now: now)
    }

    private mutating func append(_ record: Raft.VotersRecord, at index: Int) {
        check.proposed(record.voters, by: nodes[index])
        if full.contains(index) {
            let now = now
            nodes[index].apply { $0.votersNotAppended(now: now, &$1) }
            return
        }
        let term = nodes[index].raft?.term.rawValue ?? 0
        var entries: [TestLogEntry] = []
        if let level = record.kraftVersion {
            entries.append(TestLogEntry(term: term, kind: .kraftVersion, value: Int64(level)))
        }
        entries.append(
            TestLogEntry(term: term, kind: .voters, value: TestLogEntry.value(record.voters)))
        nodes[index].append(entries, now: now)
    }

    private mutating func install(_ id: OffsetAndEpoch, size: Int64, at index: Int) {
        let now = now
        let bytes = SharedBytes(nodes[index].download)
        #expect(bytes.count == Int(size))
        let entries = TestLogEntry.decode(bytes)
        #expect(entries.count == Int(id.offset.rawValue))
        nodes[index].disk.entries = entries
        nodes[index].disk.durable = entries.count
        nodes[index].disk.start = entries.count
        nodes[index].disk.snapshots = [id: bytes]
        nodes[index].disk.oldestSnapshot = id
        let membership = TestRaftNode.membership(entries)
        nodes[index].apply {
            $0.snapshotInstalled(
                .init(id: id, bytes: size), membership: membership, now: now, &$1)
        }
    }

    private mutating func sendResponse(
        _ token: Raft.RequestToken, from index: Int, _ response: Raft.Response
    ) {
        guard let pending = pendingRequests.removeValue(forKey: token.rawValue) else {
            if case .change(let response) = response { adminResponses[token.rawValue] = response }
            return
        }
        network.append(
            Message(
                from: index, to: pending.from, id: pending.id, content: .response(response),
                incarnation: pending.incarnation))
    }
}
