public import Model

/// What waits for a flusher, what runs, and whose turn it is (decision 0063).
///
/// All requests that wait begin together, as one turn: at once if they fit beside those that run, and else when enough
/// of these have ended. So a quiet disk is waited for once, and the groups of a busy one grow.
public struct FlushQueue: Sendable {
    /// Files and directories that are synced side by side. A turn with more, or with other work, runs alone.
    public static let width = 16

    /// What `Flusher.sync` was called with.
    public struct Request: Sendable {
        public let files: [any File]
        public let paths: [SyncPath]
        public let loop: any Loop
        public let completion: @Sendable (FileError?) -> Void
    }

    /// Requests, and after them one piece of other work: neither can starve the other.
    public struct Turn: Sendable {
        fileprivate let number: UInt64
        public let requests: [Request]
        public let work: (@Sendable () -> Void)?
        /// Files and directories; one that is named twice counts twice.
        fileprivate let count: Int
        /// Nil once the requests are served.
        fileprivate var syncingSince: Instant?
        fileprivate let began: Instant
    }

    private var requests: [Request] = []
    private var requestedCount = 0
    private var work: [@Sendable () -> Void] = []
    /// Oldest first.
    private var running: [Turn] = []
    private var turnCount: UInt64 = 0

    public init() {}

    /// When the oldest sync that runs began.
    public var busySince: Instant? { running.first?.syncingSince }

    /// When the turn began that pending syncs depend on: a running sync, or other work with syncs queued behind it.
    public var blockedSince: Instant? {
        busySince ?? (requests.isEmpty ? nil : running.first?.began)
    }

    /// Whether anything has not begun.
    public var isWaiting: Bool { !requests.isEmpty || !work.isEmpty }

    public mutating func add(
        _ files: [any File], paths: [SyncPath], on loop: any Loop,
        completion: @escaping @Sendable (FileError?) -> Void
    ) {
        requests.append(
            Request(files: files, paths: paths, loop: loop, completion: completion))
        requestedCount += max(1, files.count + paths.count)
    }

    public mutating func add(work: @escaping @Sendable () -> Void) { self.work.append(work) }

    /// The turn that may begin now, if any. It runs until `end`.
    public mutating func begin(at now: Instant) -> Turn? {
        guard isWaiting, running.isEmpty || fitsBesideRunning else { return nil }
        turnCount += 1
        let turn = Turn(
            number: turnCount, requests: requests, work: work.isEmpty ? nil : work.removeFirst(),
            count: requestedCount, syncingSince: requests.isEmpty ? nil : now, began: now)
        requests = []
        requestedCount = 0
        running.append(turn)
        return turn
    }

    /// The turn that runs alone has served its requests, and goes on with its work.
    public mutating func workBegins() {
        precondition(running.count == 1, "work runs alone")
        running[0].syncingSince = nil
    }

    public mutating func end(_ turn: Turn) { running.removeAll { $0.number == turn.number } }

    /// The kernel reports a lost write once to each descriptor: of two syncs of a file at the same time, one would be
    /// told that all is well.
    private var fitsBesideRunning: Bool {
        guard work.isEmpty, running.allSatisfy({ $0.work == nil }),
            running.reduce(requestedCount, { $0 + $1.count }) <= Self.width
        else { return false }
        return !requests.contains { $0.files.contains(where: isBeingSynced) }
    }

    private func isBeingSynced(_ file: any File) -> Bool {
        running.contains { $0.requests.contains { $0.files.contains { $0 === file } } }
    }
}
