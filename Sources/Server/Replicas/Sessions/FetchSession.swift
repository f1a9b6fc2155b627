internal import Model

/// An incremental fetch session (KIP-227), like Kafka's `FetchSession`. It caches the client's partitions so that
/// requests and responses carry only changes.
///
/// A partition is either active and read by every fetch, or idle and skipped until its
/// `IdlePartitionWatch` fires. A partition becomes idle only between fetches. When it wakes, it can therefore join
/// every fetch in flight without appearing twice in any of them.
final class FetchSession {
    /// The offsets last sent to the client for a partition.
    struct SentOffsets: Equatable {
        var highWatermark: Offset = .none
        var logStartOffset: Offset = .none
    }

    let id: Int32
    /// True if a follower with a current broker epoch opened the session.
    let isFollower: Bool
    /// True if topics are identified by ID rather than by name. A session never mixes the two.
    let usesTopicIDs: Bool
    /// The principal that owns the session. Other principals get FETCH_SESSION_ID_NOT_FOUND.
    var principal = AclBinding.anonymous
    private(set) var epoch: Int32 = 1
    var lastUsed: Instant
    private(set) var targets: [FetchPartitionParams] = []
    private(set) var sentOffsets: [SentOffsets] = []
    private var positions: [FetchKey: Int] = [:]
    /// The watch of each idle partition, by position. Nil for an active partition.
    private var watches: [IdlePartitionWatch?] = []
    /// The positions of the active partitions.
    private var activePositions: Set<Int> = []
    /// The fetches in flight, usually at most one.
    private var inFlight: [FetchContext] = []
    /// The consumer or follower that sent the session's most recent fetch, or nil before the first fetch.
    private var reader: FetchClient?
    /// The time at which a fetch last read all partitions of the session, including the idle ones.
    private(set) var lastFullRead: Instant
    /// The position at which the next response starts. It rotates so that full responses do not starve any partition.
    private var cursor = 0

    init(id: Int32, isFollower: Bool, usesTopicIDs: Bool, now: Instant) {
        self.id = id
        self.isFollower = isFollower
        self.usesTopicIDs = usesTopicIDs
        lastUsed = now
        lastFullRead = now
    }

    /// Increments the session epoch, which wraps from 2,147,483,647 to 1.
    func advanceEpoch() { epoch = epoch == .max ? 1 : epoch + 1 }

    /// Adds a partition to the session or updates its fetch parameters.
    func update(_ target: FetchPartitionParams) {
        if let position = positions[target.key] {
            wake(position)
            targets[position] = target
            return
        }
        positions[target.key] = targets.count
        activePositions.insert(targets.count)
        targets.append(target)
        sentOffsets.append(SentOffsets())
        watches.append(nil)
    }

    func remove(_ key: FetchKey) {
        guard let position = positions.removeValue(forKey: key) else { return }
        let last = targets.count - 1
        watches[position]?.cancel()
        activePositions.remove(position)
        if position != last {
            if activePositions.remove(last) != nil { activePositions.insert(position) }
            watches.swapAt(position, last)
            targets.swapAt(position, last)
            sentOffsets.swapAt(position, last)
            positions[targets[position].key] = position
        }
        targets.removeLast()
        sentOffsets.removeLast()
        watches.removeLast()
    }

    /// Returns the positions of the active partitions, or of all partitions if `readsAll` is true, starting at
    /// `cursor`.
    func readOrder(readsAll: Bool = false) -> [Int] {
        let listed =
            readsAll || activePositions.count == targets.count
            ? Array(targets.indices) : activePositions.sorted()
        let first = listed.firstIndexAfter { $0 >= cursor }
        guard first > 0, first < listed.count else { return listed }
        return Array(listed[first...]) + listed[..<first]
    }

    // MARK: Fetches

    /// - Parameter readsAll: True if the fetch also reads the idle partitions.
    func beginFetch(by reader: FetchClient, readsAll: Bool, now: Instant) -> FetchContext {
        // A partition that was idle for the previous reader may have data for this one.
        if reader != self.reader { targets.indices.forEach(wake) }
        let context = FetchContext(
            self, readOrder(readsAll: readsAll), isIncremental: self.reader != nil)
        self.reader = reader
        if !context.isPartial { lastFullRead = now }
        inFlight.append(context)
        return context
    }

    /// Ends a fetch. Returns true if its caught-up partitions may become idle, which requires that no later request has
    /// arrived and no other fetch is in flight.
    func endFetch(_ context: FetchContext) -> Bool {
        inFlight.removeAll { $0 === context }
        return inFlight.isEmpty && context.epoch == epoch
    }

    /// Closes the session. A parked fetch of this session continues with all partitions.
    func close() { targets.indices.forEach(wake) }

    fileprivate func processEnded() {
        for context in inFlight { context.operation?.processEnded() }
    }

    // MARK: Idle partitions

    /// Returns the watch of an idle partition, or nil if the partition is active.
    func watch(at position: Int) -> IdlePartitionWatch? { watches[position] }

    func markIdle(_ position: Int, with watch: IdlePartitionWatch) {
        precondition(inFlight.isEmpty, "a partition may become idle only between fetches")
        precondition(watches[position] == nil, "an idle partition must have only one watch")
        watches[position] = watch
        activePositions.remove(position)
    }

    /// Makes the idle partition of a fired watch active again. Ignores a watch that was cancelled while it was firing.
    func handleFiredWatch(_ watch: IdlePartitionWatch) {
        if let position = positions[watch.key], watches[position] === watch { wake(position) }
    }

    func wake(_ position: Int) {
        guard let watch = watches[position].take() else { return }
        watch.cancel()
        activePositions.insert(position)
        for context in inFlight { context.addTarget(targets[position], at: position) }
    }

    // MARK: Responses

    /// Records the last partition that returned data, so that the next response starts after it.
    func recordLastServed(_ position: Int) { cursor = position + 1 }

    /// Marks a partition as diverged, unless the client has sent a different position since `requested`.
    func markDiverged(_ requested: FetchPartitionParams, at position: Int) {
        guard targets[position].fetchOffset == requested.fetchOffset,
            targets[position].lastFetchedEpoch == requested.lastFetchedEpoch
        else { return }
        targets[position].hasDiverged = true
    }

    /// Records `result` as sent and returns true if it contains anything new for the partition at `position`.
    func recordSent(_ result: FetchPartitionResult, at position: Int) -> Bool {
        let offsets = SentOffsets(
            highWatermark: result.highWatermark, logStartOffset: result.logStartOffset)
        let hasChanges =
            offsets != sentOffsets[position] || result.error != .none || !result.records.isEmpty
            || result.divergingEpoch != nil || result.preferredReplica != nil
            || result.hasNewHighWatermark
        // After an error, the next response must include the partition even if nothing has changed.
        sentOffsets[position] = result.error == .none ? offsets : SentOffsets()
        if targets[position].knownHighWatermark != Offset(.max), result.error == .none {
            targets[position].knownHighWatermark = result.highWatermark
        }
        return hasChanges
    }
}

/// The fetch sessions of one event loop, like Kafka's `FetchSessionCache`. `FetchSessionLimits` applies to the caches
/// of all event loops together.
///
/// A session ID encodes the event loop that holds the session, so the broker finds the session for a request on any
/// connection (decision 0081).
struct FetchSessionCache {
    static let evictionAge = Duration.seconds(120)

    private var sessions: [Int32: FetchSession] = [:]
    private let shardIndex: Int
    private let shardCount: Int

    init(shardIndex: Int = 0, shardCount: Int = 1) {
        self.shardIndex = shardIndex
        self.shardCount = shardCount
    }

    /// The index of the shard whose cache holds the session `id` if it exists; nil if no session can have that id.
    func owner(of id: Int32) -> Int? { id > 0 ? Int(id) % shardCount : nil }

    /// Breaks the reference cycles of the fetches in flight when a simulated process ends.
    func processEnded() {
        for session in sessions.values { session.processEnded() }
    }

    var count: Int { sessions.count }
    var partitionCount: Int { sessions.values.reduce(0) { $0 + $1.targets.count } }

    subscript(id: Int32) -> FetchSession? { sessions[id] }

    mutating func remove(_ id: Int32) { sessions.removeValue(forKey: id)?.close() }

    /// Opens a session with an unused ID generated by `random`.
    mutating func open(
        isFollower: Bool, usesTopicIDs: Bool, now: Instant, random: () -> UInt64
    ) -> FetchSession {
        var id: Int32
        repeat {
            let multiple = Int(random() % UInt64(Int(Int32.max) / shardCount))
            id = Int32(multiple * shardCount + shardIndex)
        } while id == 0 || sessions[id] != nil
        let session = FetchSession(
            id: id, isFollower: isFollower, usesTopicIDs: usesTopicIDs, now: now)
        sessions[id] = session
        return session
    }

    /// Returns the numbers of sessions and cached partitions of the followers if `ofFollowers` is true, and of all
    /// other clients otherwise.
    func usage(ofFollowers: Bool) -> FetchSessionBudget.Usage {
        sessions.values.reduce(into: FetchSessionBudget.Usage()) { usage, session in
            guard session.isFollower == ofFollowers else { return }
            usage.sessions += 1
            usage.partitions += session.targets.count
        }
    }

    /// Removes the sessions that have been unused for `evictionAge`. This affects the followers' sessions if
    /// `ofFollowers` is true, and the sessions of all other clients otherwise.
    mutating func evictUnused(ofFollowers: Bool, now: Instant) {
        let unused = sessions.values.filter {
            $0.isFollower == ofFollowers && now - $0.lastUsed > Self.evictionAge
        }
        for id in unused.map(\.id).sorted() { remove(id) }
    }
}
