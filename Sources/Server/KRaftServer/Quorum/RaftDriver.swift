internal import Bytes
internal import Configuration
internal import InternalRecords
internal import LogStorage
internal import Metadata
package import Model
package import Ports
package import Raft
internal import Records
package import ServerCore
internal import Telemetry
internal import Wire

/// The driver that performs the disk, network and timer operations (*effects*) that the `Raft` state machine requests.
/// The driver and the state machine together correspond to Kafka's `KafkaRaftClient`.
///
/// The driver is confined to the quorum's event loop. Work on that loop must not grow with the number of partitions
/// (decision 0510), so the driver leaves the encoding and decoding of record batches to `RaftClient`.
///
/// The state machine requires that its effects complete in order, and that it receives no event while an effect is
/// pending. The driver therefore queues both the effects and the events. While the `quorum-state` file is being
/// written, up to `eventsMax` events wait, and further requests are rejected.
///
/// The driver writes appended batches immediately, but runs only one sync at a time. A sync starts at the end of a loop
/// iteration. All batches that are written during a sync are covered by the next sync.
package final class RaftDriver {
    /// The maximum number of events that can be queued. Further requests fail with BROKER_NOT_AVAILABLE.
    static let eventsMax = 10_000

    /// The maximum total size in bytes of the committed batches that are waiting to be replayed. `RaftDriver` sends
    /// committed batches to another event loop, which replays them to update the cluster metadata. At this limit, the
    /// driver stops sending until the replay has made progress.
    static let unreplayedBytesMax = 8 << 20
    /// How long a stopping leader waits for the other voters to learn of its resignation.
    static let resignationTimeout = Duration.milliseconds(500)

    package typealias Event = (inout Raft, Instant, inout [Raft.Effect]) -> Void

    let node: Node
    package let loop: any EventLoop
    package let store: MetadataStore
    package let flusher: any Flusher
    package var raft: Raft
    /// The thread that writes snapshots. It is separate from `flusher`, the thread that syncs the metadata log, so that
    /// a large snapshot does not delay these syncs.
    lazy var snapshotFlusher = node.world.fileSystem.makeFlusher(for: store.logDirectory)
    /// The `RaftClient` to which this driver delivers committed batches and leader changes. The client runs on the
    /// event loop that processes the cluster metadata.
    var client: WeakLoopBound<RaftClient>?
    /// Called with the new leader and its address when the quorum's leader changes. The call runs on the Raft event
    /// loop, before the metadata event loop is notified of the change.
    package var leaderChanged: ((BrokerID?, QuorumAddress?) -> Void)?
    let appendQueue = AppendQueue()
    let status: SharedQuorumStatus
    var writeRetryTimer: TimerID?

    private var effects: [Raft.Effect] = []
    private var effectsDone = 0
    private var urgent: [Event] = []
    private var events: [Event] = []
    /// True while the driver only queues events: before `start()` is called, and while an effect runs on another
    /// thread. Both `start()` and the effect's completion call `resume`.
    private(set) var isSuspended = true
    private(set) var isRunning = false
    private var timer: (id: TimerID, at: Instant)?
    /// The time of the last event passed to the state machine, which handled all deadlines up to then.
    private var lastEventTime = Instant.zero
    /// True while the state machine has truncated records that the log still has, because they are being set aside.
    var isSettingAside = false
    private var isSyncing = false
    private var isSyncArmed = false
    var syncProbeTimer: TimerID?
    private(set) var isStopped = false
    private var unreplayedBytes = 0

    var peers: [Raft.Peer: PeerConnection] = [:]
    var leaderContact = LeaderConnectionState()
    /// The current quorum outage, or nil while this node has a working quorum leader.
    var outage: QuorumOutage? {
        didSet { status.hasLastingOutage = outage?.isReported == true }
    }
    var outageTimer: TimerID?
    /// The peers that reported a different cluster ID, each with a message for operators.
    var clusterIDMismatches: [Raft.Peer: String] = [:]
    /// The checksum of the first batch of the log, once that batch is known to be committed.
    var knownLogOrigin: UInt32?
    var replies: [Raft.RequestToken: (Raft.Response, SharedBytes) -> Void] = [:]
    private var nextToken: UInt64 = 0
    var confirmationWaiters: [ConfirmationWaiter] = []

    /// The offset below which all records have been delivered to the listener.
    private(set) var deliveredEnd: Offset = .zero
    private var activeTerm: Term?
    /// The retention policy for snapshots.
    var retention: SnapshotRetention
    private var handedOver: (() -> Void)?
    let metrics: QuorumMetrics

    package init(
        node: Node, store: MetadataStore, flusher: any Flusher, configuration: Raft.Configuration,
        loop: any EventLoop, seed: UInt64
    ) throws(MetadataStoreError) {
        self.node = node
        self.store = store
        self.flusher = flusher
        self.loop = loop
        metrics = QuorumMetrics(node)
        let settings = node.configuration.settings
        let bytesMax = settings.int("metadata.max.retention.bytes")
        retention = SnapshotRetention(
            bytesMax: bytesMax < 0 ? nil : Int64(bytesMax),
            age: settings.limit("metadata.max.retention.ms"))
        let found = try Self.open(store, configuration.staticVoters)
        raft = Raft(
            configuration: configuration, stored: try store.storedElection(), log: found.shape,
            hasLostLogData: store.dataLossMarker.exists,
            isNewVoter: configuration.isController && store.newVoterMarker.exists, now: loop.now,
            seed: seed)
        status = SharedQuorumStatus(raft)
        deliveredEnd = found.snapshot?.id.offset ?? .zero
        loadedAtStart = found.snapshot
    }

    private(set) var loadedAtStart: MetadataSnapshot?

    // MARK: Running

    /// Starts the state machine, and then passes it the queued events. The controller listeners can deliver requests
    /// before this call.
    package func start() {
        if let snapshot = loadedAtStart {
            loadedAtStart = nil
            deliverSnapshot(snapshot)
        }
        beginOutage()
        scheduleLogFileCheck()
        recordLiveness()
        events.insert({ raft, now, effects in raft.start(now: now, &effects) }, at: 0)
        resume()
    }

    /// Records for the node's health checks that the Raft event loop is responsive. A timer calls this method again
    /// every second.
    private func recordLiveness() {
        node.health.quorumLoopRan(at: loop.now)
        loop.scheduleTimer(at: loop.now + .seconds(1)) { [weak self] in self?.recordLiveness() }
    }

    /// Passes an event to the state machine after all pending effects and earlier events.
    package func handle(_ event: @escaping Event) {
        events.append(event)
        run()
    }

    /// Passes an event to the Raft state machine with priority. The driver processes this event before the other queued
    /// events, and before the remaining I/O operations (effects) that Raft has requested.
    ///
    /// The driver uses this method to notify Raft of the result of an I/O operation, such as an append to the metadata
    /// log.
    func handleFirst(_ event: @escaping Event) {
        urgent.append(event)
        run()
    }

    package var isOverloaded: Bool { events.count >= Self.eventsMax }

    private func run() {
        guard !isRunning, !isSuspended, !isStopped else { return }
        isRunning = true
        while !isSuspended, !isStopped, performNext() {}
        isRunning = false
        if !isSuspended { finishRun() }
    }

    /// Processes one queued event or effect of the Raft state machine. Returns false if none is left.
    private func performNext() -> Bool {
        if !urgent.isEmpty {
            step(urgent.removeFirst())
        } else if effectsDone < effects.count {
            effectsDone += 1
            perform(effects[effectsDone - 1])
        } else {
            effects.removeAll(keepingCapacity: true)
            effectsDone = 0
            guard !events.isEmpty else { return false }
            step(events.removeFirst())
        }
        return true
    }

    private func step(_ event: Event) {
        lastEventTime = loop.now
        event(&raft, lastEventTime, &effects)
        // If this node has lost the quorum leadership, reset `appendQueue` now. The node's other event loops share that
        // queue. They must see the loss of the leadership before this node announces the loss to other nodes.
        if let activeTerm, query({ !$0.isLeader || $0.term != activeTerm }) {
            self.activeTerm = nil
            appendQueue.reset(term: nil, nextOffset: .zero)
        }
        status.raft = raft
    }

    /// Pauses all processing until `resume`, while an effect runs on another thread.
    func suspend() { isSuspended = true }

    func resume() {
        isSuspended = false
        run()
        writeQueuedBatches()
    }

    /// Runs a query on the state machine. The parameter is `inout` because Swift would otherwise copy the whole state.
    package func query<Value>(_ body: (inout Raft) -> Value) -> Value { body(&raft) }

    private func finishRun() {
        scheduleDeadline()
        if !query({ $0.log.isDurable }) { scheduleSync() }
        deliverCommitted()
        notifyIfActive()
        completeConfirmations()
        query { metrics.update($0, at: loop.now) }
        if let body = handedOver, raft.hasHandedOver {
            handedOver = nil
            body()
        }
    }

    /// Stops the driver, and then calls `done`. If this node is the leader, it first resigns and waits for all voters
    /// to acknowledge the resignation. It waits for at most `resignationTimeout`.
    package func shutDown(_ done: @escaping () -> Void) {
        var isDone = false
        let finish = { [weak self] in
            guard !exchange(&isDone, with: true) else { return }
            self?.stop()
            done()
        }
        handle { raft, now, effects in raft.shutDown(now: now, &effects) }
        handedOver = finish
        run()
        loop.scheduleTimer(at: loop.now + Self.resignationTimeout, finish)
    }

    private func scheduleDeadline() {
        // Use `lastEventTime`, not the current time, so that deadlines that passed during a disk wait still fire.
        let next = query { [lastEventTime] in $0.nextDeadline(after: lastEventTime) }
        if let timer {
            guard timer.at != next else { return }
            loop.cancelTimer(timer.id)
            self.timer = nil
        }
        guard next < .distantFuture else { return }
        let id = loop.scheduleTimer(at: next) { [weak self] in
            self?.timer = nil
            self?.deadlineReached()
        }
        timer = (id, next)
    }

    private func deadlineReached() {
        let progress = peers.compactMap { peer, connection in
            connection.progress().map { (peer, $0) }
        }
        // The order of the peers has no effect: each call changes only the deadlines that concern its peer.
        handle { raft, now, effects in
            for (peer, request) in progress {
                raft.requestProgressed(
                    to: peer, expectedAt: request.expectedAt, receivedAt: request.receivedAt)
            }
            raft.deadlineReached(now: now, &effects)
        }
    }

    // MARK: Syncing

    private func scheduleSync() {
        guard !isSyncing, !isSyncArmed else { return }
        isSyncArmed = true
        loop.atEndOfIteration { [weak self] in self?.sync() }
    }

    private func sync() {
        isSyncArmed = false
        // This sync would not make the pending truncation durable. The driver schedules another sync when it resumes.
        guard !isSettingAside else { return }
        guard !isSyncing, !isStopped, let ticket = store.log.prepareFlush() else { return }
        isSyncing = true
        let mark = raft.log.syncMark
        let bound = LoopBound(self, on: loop)
        let began = loop.now
        flusher.sync([ticket], on: loop) { failure in
            bound.take().synced(ticket, mark, failure, began: began)
        }
    }

    private func synced(
        _ ticket: FlushRequest, _ mark: SyncMark, _ failure: FileError?, began: Instant
    ) {
        isSyncing = false
        if let failure {
            fail("\(failure)")
            return
        }
        guard confirmLogFile(exists: !store.log.isActiveSegmentFileMissing) else { return }
        raft.logSyncTook(loop.now - began)
        scheduleSyncProbe()
        store.log.flushCompleted(ticket)
        // Queue the event instead of using `handleFirst`, because an effect that waits for the disk must finish first.
        events.insert({ raft, now, effects in raft.synced(mark, now: now, &effects) }, at: 0)
        run()
    }

    /// Stops the driver and reports a fatal failure of the metadata directory.
    func fail(_ cause: String) {
        guard !isStopped else { return }
        isStopped = true
        node.log.error("metadataDirectoryFailed", ["directory": store.directory, "cause": cause])
        let message = "the metadata directory \(store.directory) failed: \(cause)"
        client?.post { $0.failed?(message) }
    }

    package func stop() {
        isStopped = true
        appendQueue.reset(term: nil, nextOffset: .zero)
        for (_, peer) in peers.sorted(by: { $0.key < $1.key }) { peer.close() }
        peers = [:]
    }

    // MARK: Client notifications

    /// Reads newly committed batches from the metadata log, and posts them to the event loop that replays them. The
    /// delivery pauses while that event loop has a backlog of at least `unreplayedBytesMax` bytes.
    private func deliverCommitted() {
        while let end = raft.highWatermark, deliveredEnd < end, !isStopped,
            unreplayedBytes < Self.unreplayedBytesMax
        {
            do throws(MetadataBatchError) {
                let batches = try Self.read(store, from: deliveredEnd, upTo: end)
                    .filter { $0.header.baseOffset >= deliveredEnd }
                guard let last = batches.last else { throw .malformed(deliveredEnd) }
                let bytes = batches.reduce(0) { $0 + $1.bytes.count }
                deliveredEnd = last.header.nextOffset
                unreplayedBytes += bytes
                client?.post { $0.committed(batches, bytes: bytes) }
            } catch {
                fail("committed records at \(deliveredEnd.rawValue) cannot be read: \(error)")
            }
        }
    }

    /// Records that the metadata event loop has applied `bytes` more bytes of committed batches. This driver stops
    /// sending batches to that event loop while too many bytes are waiting to be applied. If the driver had stopped,
    /// this method lets it continue.
    func batchesReplayed(bytes: Int) {
        let wasPaused = unreplayedBytes >= Self.unreplayedBytesMax
        unreplayedBytes -= bytes
        if wasPaused { run() }
    }

    func deliverSnapshot(_ snapshot: MetadataSnapshot) {
        deliveredEnd = snapshot.id.offset
        client?.post { $0.snapshotLoaded(snapshot) }
    }

    private func notifyIfActive() {
        guard activeTerm == nil, !isStopped,
            let start = query({ $0.hasCommittedInTerm ? $0.epochStart : nil }), deliveredEnd > start
        else { return }
        let (term, wipedVoters) = (raft.term, outage?.wipedVoters.sorted() ?? [])
        activeTerm = term
        appendQueue.reset(term: term, nextOffset: store.log.logEndOffset)
        leaderConfirmed()
        let lost = leaderContact.takeLost().map(PreviousLeaderExit.lost)
        let steppedDown = query { $0.predecessorSteppedDownAt }.map(PreviousLeaderExit.steppedDown)
        client?.post {
            $0.listener?.leadershipActive(
                in: term, after: steppedDown ?? lost, wipedVoters: wipedVoters)
        }
    }

    func makeToken() -> Raft.RequestToken {
        nextToken += 1
        return Raft.RequestToken(nextToken)
    }
}
