internal import Model

/// One fetch session (KIP-227): what its client follows, so that requests and answers carry only changes.
///
/// A partition is *awake*, and read by each fetch, or *rests* behind a `SessionWatch`. It begins to rest only between
/// fetches, so one that wakes can join each fetch under way, and is in none twice.
final class FetchSession {
    /// What the client was told last of a partition.
    struct Told: Equatable {
        var highWatermark: Offset = .none
        var logStartOffset: Offset = .none
    }

    let id: Int32
    let isFollower: Bool
    /// Whether topics are named by id; a session does not mix both.
    let usesTopicIDs: Bool
    /// Whose it is: to others it is none.
    var principal = AccessRule.anonymous
    private(set) var epoch: Int32 = 1
    var lastUsed: Instant
    private(set) var targets: [FetchTarget] = []
    private(set) var told: [Told] = []
    private var positions: [FetchKey: Int] = [:]
    /// For each partition the watch behind which it rests; nil while it is awake.
    private var watches: [SessionWatch?] = []
    /// Positions of those that are awake.
    private var awake: Set<Int> = []
    /// Fetches that are not answered yet; mostly one at most.
    private var underWay: [FetchSessionUse] = []
    /// Who asked last; nil before the first fetch.
    private var reader: FetchReader?
    /// When a fetch last read all partitions.
    private(set) var lastWhole: Instant
    /// Where the next answer begins, so that all partitions get their turn when answers are full.
    private var cursor = 0

    init(id: Int32, isFollower: Bool, usesTopicIDs: Bool, now: Instant) {
        self.id = id
        self.isFollower = isFollower
        self.usesTopicIDs = usesTopicIDs
        lastUsed = now
        lastWhole = now
    }

    /// The epoch after this one: 2,147,483,647 is followed by 1.
    func advanceEpoch() { epoch = epoch == .max ? 1 : epoch + 1 }

    /// Adds a partition, or changes what is asked of it.
    func update(_ target: FetchTarget) {
        if let position = positions[target.key] {
            wake(position)
            targets[position] = target
            return
        }
        positions[target.key] = targets.count
        awake.insert(targets.count)
        targets.append(target)
        told.append(Told())
        watches.append(nil)
    }

    func forget(_ key: FetchKey) {
        guard let position = positions.removeValue(forKey: key) else { return }
        let last = targets.count - 1
        watches[position]?.cancel()
        awake.remove(position)
        if position != last {
            if awake.remove(last) != nil { awake.insert(position) }
            watches.swapAt(position, last)
            targets.swapAt(position, last)
            told.swapAt(position, last)
            positions[targets[position].key] = position
        }
        targets.removeLast()
        told.removeLast()
        watches.removeLast()
    }

    /// Positions of the partitions that are awake, or of all; the one whose turn it is first.
    func order(isWhole: Bool = false) -> [Int] {
        let listed =
            isWhole || awake.count == targets.count ? Array(targets.indices) : awake.sorted()
        let first = listed.firstIndexAfter { $0 >= cursor }
        guard first > 0, first < listed.count else { return listed }
        return Array(listed[first...]) + listed[..<first]
    }

    // MARK: Fetches

    /// - Parameter isWhole: the fetch reads the partitions that rest too.
    func beginFetch(by reader: FetchReader, isWhole: Bool, now: Instant) -> FetchSessionUse {
        // What was nothing to one reader may be something to another.
        if reader != self.reader { targets.indices.forEach(wake) }
        let use = FetchSessionUse(self, order(isWhole: isWhole), isIncremental: self.reader != nil)
        self.reader = reader
        if !use.isPartial { lastWhole = now }
        underWay.append(use)
        return use
    }

    /// A fetch is answered. True if what it has found settled may rest: nothing else was asked since, or is being read.
    func endFetch(_ use: FetchSessionUse) -> Bool {
        underWay.removeAll { $0 === use }
        return underWay.isEmpty && use.epoch == epoch
    }

    /// The session is no more. A fetch that waits in it goes on with all partitions.
    func close() { targets.indices.forEach(wake) }

    fileprivate func processEnded() {
        for use in underWay { use.operation?.processEnded() }
    }

    // MARK: Resting

    /// The watch behind which a partition rests; nil while it is awake.
    func watch(at position: Int) -> SessionWatch? { watches[position] }

    func rest(_ position: Int, behind watch: SessionWatch) {
        precondition(underWay.isEmpty, "a partition begins to rest between fetches")
        precondition(watches[position] == nil, "a partition rests behind one watch")
        watches[position] = watch
        awake.remove(position)
    }

    /// One that was cancelled while it fired is late.
    func fired(_ watch: SessionWatch) {
        if let position = positions[watch.key], watches[position] === watch { wake(position) }
    }

    func wake(_ position: Int) {
        guard let watch = watches[position].take() else { return }
        watch.cancel()
        awake.insert(position)
        for use in underWay { use.woke(targets[position], at: position) }
    }

    // MARK: Answers

    /// The partition at `position` was the last to be given data.
    func servedLast(_ position: Int) { cursor = position + 1 }

    /// The client is told that its log is another than `asked` says. It may have said something newer since.
    func diverged(_ asked: FetchTarget, at position: Int) {
        guard targets[position].fetchOffset == asked.fetchOffset,
            targets[position].lastFetchedEpoch == asked.lastFetchedEpoch
        else { return }
        targets[position].hasDiverged = true
    }

    /// Whether `answer` says anything new about the partition at `position`; remembers it as told.
    func tell(_ answer: FetchAnswer, at position: Int) -> Bool {
        let news = Told(
            highWatermark: answer.highWatermark, logStartOffset: answer.logStartOffset)
        let isNews =
            news != told[position] || answer.error != .none || !answer.records.isEmpty
            || answer.divergingEpoch != nil || answer.preferredReplica != nil
            || answer.tellsHighWatermark
        // After an error the client must hear of the partition again even if nothing changed.
        told[position] = answer.error == .none ? news : Told()
        if targets[position].knownHighWatermark != Offset(.max), answer.error == .none {
            targets[position].knownHighWatermark = answer.highWatermark
        }
        return isNews
    }
}

/// The sessions of one loop, within a number of slots.
///
/// When all slots are taken, a session idle for `evictionAge` gives way, or a consumer's to a follower's;
/// else the newcomer gets none and keeps sending full requests.
///
/// A session id identifies the loop that holds the session, so a request on any connection finds it (decision 0081).
struct FetchSessionCache {
    static let evictionAge = Duration.seconds(120)

    private let slots: Int
    private(set) var evictions = 0
    private var sessions: [Int32: FetchSession] = [:]
    private let shardIndex: Int
    private let shardCount: Int

    init(slots: Int, shardIndex: Int = 0, shardCount: Int = 1) {
        self.slots = slots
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

    /// Opens a session under an unused id drawn from `chance`; nil if no slot can be had.
    mutating func open(
        isFollower: Bool, usesTopicIDs: Bool, now: Instant, chance: () -> UInt64
    ) -> FetchSession? {
        if sessions.count >= slots, !evict(for: isFollower, now: now) { return nil }
        var id: Int32
        repeat {
            let multiple = Int(chance() % UInt64(Int(Int32.max) / shardCount))
            id = Int32(multiple * shardCount + shardIndex)
        } while id == 0 || sessions[id] != nil
        let session = FetchSession(
            id: id, isFollower: isFollower, usesTopicIDs: usesTopicIDs, now: now)
        sessions[id] = session
        return session
    }

    private mutating func evict(for isFollower: Bool, now: Instant) -> Bool {
        // Oldest first, ties by id, so that the choice does not depend on hash order.
        let oldest = sessions.values.min { ($0.lastUsed, $0.id) < ($1.lastUsed, $1.id) }
        if let oldest, now - oldest.lastUsed > Self.evictionAge {
            remove(oldest.id)
            evictions += 1
            return true
        }
        guard isFollower else { return false }
        let consumers = sessions.values.filter { !$0.isFollower }
        guard let victim = consumers.min(by: { ($0.lastUsed, $0.id) < ($1.lastUsed, $1.id) }) else {
            return false
        }
        remove(victim.id)
        evictions += 1
        return true
    }
}
