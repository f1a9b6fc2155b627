public import Bytes
public import Model

/// The state machine of one log directory's journal (decision 0346). Journal entries pass through these stages:
///
/// - An event loop submits several entries together, as one *commit*.
/// - The journal combines commits into a *group*, writes the group to its ring buffer, and syncs the file once.
/// - The directory's `WriteBackQueue` *retains* the group until the group's record batches are also synced in their
///   segment files.
/// - The journal *releases* the group, which frees the group's space in the ring buffer.
///
/// At most one write, with its sync, is in flight at a time. Commits complete in the order in which they were
/// submitted.
///
/// Each of the following positions in the journal is always less than or equal to the next position in the list:
///
/// - `header.firstLive`: the start of the oldest group that has not been released.
/// - `retainedPosition`: the start of the oldest group that is still retained.
/// - `syncedEnd`: the end of the newest synced group.
/// - The end of the write in flight.
/// - `firstLive + capacity`: the position at which the ring buffer is full.
public struct JournalState: Sendable {
    /// If a log's new batches have at least this many bytes, the log bypasses the journal and syncs its segment
    /// directly. Batches that go through the journal are written twice. For large appends, the second write costs more
    /// than a separate sync of the segment.
    public static let commitBytesLimit = 64 << 10
    /// The journal file grows in steps of this many bytes, until the file has reached its full size. A sync after such
    /// a step is slower than usual, because it must also write file system metadata. Each step therefore delays the
    /// appends.
    static let growthBytes = 1 << 20
    /// The minimum interval between two releases of journal space, each of which rewrites the journal's header. The
    /// minimum does not apply while the ring buffer is at least half full.
    ///
    /// This value is also the delay before the journal retries a release that has failed on a full disk.
    static let releaseInterval = Duration.seconds(1)
    /// A sync that takes at least this long counts as slow. A slow sync is taken as a sign that the disk has reached
    /// its limit of write operations per second (IOPS).
    static let slowSync = Duration.milliseconds(10)
    /// The minimum interval between two syncs of the journal while syncs are rate-limited. A slow sync turns on the
    /// rate limit for `spacingDuration` (docs/design/storage.md).
    static let syncSpacing = Duration.milliseconds(2)
    static let spacingDuration = Duration.seconds(5)

    /// The data to write to the journal file before the next sync of that file.
    public struct Write: Hashable, Sendable {
        /// The journal header to write, or nil if the header is unchanged. The header changes if this write frees
        /// journal space, or if the previous write has extended the file.
        public var header: JournalHeader?
        /// The byte range to add to the end of the journal file before the entries are written. The range is filled
        /// with blocks that are marked as unused. The range is empty unless the file must grow.
        public var growth: Range<Int> = 0..<0
        /// The position in the journal at which to write the entries in `commits`.
        public var position: Int
        /// The encoded commits to write. The list is empty if this write stores no entries.
        public var commits: [SharedBytes] = []
    }

    public enum Effect: Hashable, Sendable {
        /// The caller must perform this write on the journal file and sync the file. It must then report the result to
        /// `JournalState` by calling `writeSynced`, `writeFoundNoSpace` or `close`.
        case write(Write)
        /// Notify the callers that the `count` oldest unfinished commits have finished. If `isDurable` is false, the
        /// journal has failed to make their entries durable. Each affected partition log must then sync its own segment
        /// files.
        case complete(count: Int, isDurable: Bool)
        /// Call `wake` at this time.
        case wake(at: Instant)
        /// Reports the result of `drain`, which empties and closes the journal. `isEmpty` is true if no entries are
        /// left to replay. It is false if the journal was closed earlier, for example because its log directory has
        /// failed.
        case drained(isEmpty: Bool)
    }

    private struct WriteInFlight {
        let began: Instant
        let commitCount: Int
        /// The journal position just after the entries that this write contains.
        let end: Int
        /// The number of bytes by which the write extends the file.
        let growth: Int
        /// The value that `header.firstLive` gets when this write completes. That value is the position from which
        /// crash recovery replays the journal.
        let firstLive: Int
    }

    /// The in-memory copy of the journal's header. This copy normally equals the header on disk.
    ///
    /// When the journal file grows, `initializedBytes` is first increased only in this copy. The journal's next write
    /// then updates the header on disk.
    public private(set) var header: JournalHeader
    /// The maximum number of bytes that one call of `submit` accepts. The same limit applies to the total size of the
    /// entries in one write to the journal file.
    public let commitBytesMax: Int
    /// The maximum total size in bytes of the entries that were submitted to the journal and are waiting to be written.
    private let waitingBytesMax: Int
    /// True if the next write must also store the journal's header. The header records how many bytes of the journal
    /// file are initialized, so the header must be rewritten after the file has grown.
    private var isHeaderDue = false
    /// The journal position after the newest group of entries that has been synced.
    private var syncedEnd: Int
    private var waiting: [SharedBytes] = []
    /// The number of bytes reserved in the journal for entries that are waiting to be written. Each journal write adds
    /// a header and padding. The reservation assumes the worst case, which is a separate write for each call of
    /// `submit`.
    private var reservedBytes = 0
    private var inFlight: WriteInFlight?
    private var earliestWrite = Instant.zero
    private var spacedUntil = Instant.zero
    /// The position from which the journal must keep its entries, or nil if no log depends on the journal. The journal
    /// must keep an entry until the entry's batches have been synced in their log's segment files.
    private var retainedPosition: Int?
    /// The earliest time at which the journal may again discard old entries to free space. The `urgent` time applies if
    /// the journal is at least half full or is being emptied. Otherwise the `relaxed` time applies.
    private var earliestRelease = (relaxed: Instant.zero, urgent: Instant.zero)
    /// The deadlines of the pending timers that this state machine has requested. When a timer expires, the caller
    /// calls `wake`, which removes the deadline from this list.
    private var wakeTimes: [Instant] = []
    private var isDraining = false
    public private(set) var isClosed = false

    /// Creates the state of an empty journal whose header has been synced.
    ///
    /// - Parameter memoryBytes: The memory budget for the entries that are waiting or being written.
    public init(header: JournalHeader, memoryBytes: Int) {
        precondition(header.capacity > 0, "a disabled journal has no state")
        self.header = header
        // The entries that wait for a write get half of the memory budget. The entries that are being written use at
        // most a quarter, and their encoded copy uses at most another quarter.
        waitingBytesMax = max(memoryBytes, JournalHeader.capacityMin) / 2
        commitBytesMax = JournalGroup.entryBytesMax(
            inGroupOfSize: min(JournalGroup.sizeMax, header.capacity / 4, waitingBytesMax / 2))
        syncedEnd = header.firstLive
    }

    // MARK: Queries

    /// The number of bytes in the journal's ring buffer that hold live groups.
    public var liveBytes: Int { syncedEnd - header.firstLive }

    /// The fraction of the journal's ring buffer that is in use. The fraction includes the entries that the journal
    /// still keeps, and the space that is reserved for the entries that wait to be written.
    public var usedFraction: Double { Double(usedBytes) / Double(header.capacity) }

    /// Returns true if `submit` would currently accept journal entries with a total size of `count` bytes.
    func canAcceptCommit(ofSize count: Int) -> Bool {
        let size = JournalGroup.size(entryBytes: count)
        return !isClosed && !isDraining && count <= commitBytesMax
            && reservedBytes + size <= waitingBytesMax && usedBytes + size <= header.capacity
    }

    private var usedBytes: Int { (inFlight?.end ?? syncedEnd) - header.firstLive + reservedBytes }

    // MARK: Events

    /// Queues encoded journal entries for the next write. The caller must first call `retainGroups`, so that the
    /// journal does not overwrite these entries while they are still needed.
    ///
    /// Returns nil if the journal is full. Waiting for space would delay producers, so the partition logs then bypass
    /// the journal and sync their own segment files.
    public mutating func submit(_ commit: SharedBytes, now: Instant) -> [Effect]? {
        precondition(!commit.isEmpty, "a commit must have an entry")
        guard canAcceptCommit(ofSize: commit.count) else { return nil }
        waiting.append(commit)
        reservedBytes += JournalGroup.size(entryBytes: commit.count)
        return advance(now)
    }

    public mutating func writeSynced(now: Instant) -> [Effect] {
        guard let write = inFlight else { return [] }
        (inFlight, syncedEnd, isHeaderDue) = (nil, write.end, write.growth > 0)
        header.initializedBytes += write.growth
        header.firstLive = write.firstLive
        if now - write.began >= Self.slowSync { spacedUntil = now + Self.spacingDuration }
        if now < spacedUntil { earliestWrite = write.began + Self.syncSpacing }
        guard write.commitCount > 0 else { return advance(now) }
        return advance(now, after: [.complete(count: write.commitCount, isDurable: true)])
    }

    /// Handles a journal write that failed because the disk is full. The next group of entries is written at the
    /// position of the failed write.
    public mutating func writeFoundNoSpace(now: Instant) -> [Effect] {
        guard let write = inFlight else { return [] }
        inFlight = nil
        var effects =
            write.commitCount > 0
            ? [Effect.complete(count: write.commitCount, isDurable: false)] : []
        if write.firstLive > header.firstLive {
            if isDraining { effects += close() }
            earliestRelease.urgent = earliestRelease.relaxed
        }
        return advance(now, after: effects)
    }

    /// Prevents the journal from overwriting the entries that it writes from now on. Returns the journal position of
    /// the first such entry. To allow overwriting again, call `releaseGroups`.
    public mutating func retainGroups() -> Int {
        retainedPosition = retainedPosition ?? syncedEnd
        return syncedEnd
    }

    /// Allows the journal to overwrite the entries below `position`. An earlier call of `retainGroups` has made the
    /// journal keep these entries. The journal continues to keep the entries from `position` on.
    ///
    /// - Parameter position: A journal position that `retainGroups` has returned, or nil to release all entries.
    public mutating func releaseGroups(below position: Int?, now: Instant) -> [Effect] {
        retainedPosition = position
        return advance(now)
    }

    /// Starts to empty the journal. The journal rejects new entries, and frees the space of the existing entries as
    /// soon as no log needs them. Exactly one `drained` effect reports the end of this process.
    public mutating func drain(now: Instant) -> [Effect] {
        guard !isClosed else { return [.drained(isEmpty: false)] }
        (isDraining, earliestRelease.urgent) = (true, .zero)
        return advance(now)
    }

    /// Handles the expiry of the timer that a `wake` effect has requested for `time`.
    public mutating func wake(at time: Instant, now: Instant) -> [Effect] {
        wakeTimes.removeAll { $0 == time }
        return advance(max(time, now))
    }

    /// Stops the journal after its log directory has failed. From then on, no entry is reported as durable, and no
    /// journal space is released.
    public mutating func close() -> [Effect] {
        guard !isClosed else { return [] }
        let count = waiting.count + (inFlight?.commitCount ?? 0)
        (isClosed, inFlight, waiting, reservedBytes) = (true, nil, [], 0)
        return (count > 0 ? [.complete(count: count, isDurable: false)] : [])
            + (isDraining ? [.drained(isEmpty: false)] : [])
    }

    // MARK: Decisions

    /// Starts the next journal write if a write is due. Returns the `earlier` effects, followed by the new effects.
    private mutating func advance(_ now: Instant, after earlier: consuming [Effect] = [])
        -> [Effect]
    {
        var effects = earlier
        guard !isClosed else { return effects }
        startWriteIfDue(now, &effects)
        if isDraining, usedBytes == 0, inFlight == nil {
            isClosed = true
            effects.append(.drained(isEmpty: true))
        }
        return effects
    }

    private mutating func startWriteIfDue(_ now: Instant, _ effects: inout [Effect]) {
        guard inFlight == nil else { return }
        var write = Write(position: syncedEnd)
        if isReleaseDue(now, &effects) {
            write.header = header
            write.header?.firstLive = retainedPosition ?? syncedEnd
            earliestRelease.relaxed = now + Self.releaseInterval
        } else if isHeaderDue {
            write.header = header
        } else if waiting.isEmpty {
            return
        } else if now < earliestWrite {
            return requestWake(at: earliestWrite, &effects)
        }
        (write.commits, isHeaderDue) = (takeGroup(), false)
        var end = syncedEnd
        if !write.commits.isEmpty {
            end += JournalGroup.size(entryBytes: write.commits.reduce(0) { $0 + $1.count })
        }
        let fileSize = JournalHeader.blockSize + header.initializedBytes
        if min(header.capacity, end) > header.initializedBytes {
            let step = Self.growthBytes
            let grown = JournalHeader.blockSize + (end + step - 1) / step * step
            write.growth = fileSize..<min(header.fileSizeMax, grown)
        }
        inFlight = WriteInFlight(
            began: now, commitCount: write.commits.count, end: end, growth: write.growth.count,
            firstLive: (write.header ?? header).firstLive)
        effects.append(.write(write))
    }

    /// Removes and returns the oldest commits in `waiting`, as many as fit into one group.
    private mutating func takeGroup() -> [SharedBytes] {
        var (count, bytes) = (0, 0)
        while count < waiting.count, bytes + waiting[count].count <= commitBytesMax {
            bytes += waiting[count].count
            reservedBytes -= JournalGroup.size(entryBytes: waiting[count].count)
            count += 1
        }
        guard count < waiting.count else { return exchange(&waiting, with: []) }
        defer { waiting.removeFirst(count) }
        return Array(waiting[..<count])
    }

    /// Returns true if the next journal write must free the space of obsolete entries. The write frees that space by
    /// updating the journal's header.
    ///
    /// The journal enforces a minimum interval between these updates. If there are obsolete entries but the interval
    /// has not passed yet, this method schedules a timer and returns false.
    private mutating func isReleaseDue(_ now: Instant, _ effects: inout [Effect]) -> Bool {
        guard retainedPosition ?? syncedEnd > header.firstLive else { return false }
        let isUrgent = isDraining || usedBytes >= header.capacity / 2
        let start = isUrgent ? earliestRelease.urgent : earliestRelease.relaxed
        if start > now { requestWake(at: start, &effects) }
        return start <= now
    }

    private mutating func requestWake(at time: Instant, _ effects: inout [Effect]) {
        guard !wakeTimes.contains(time) else { return }
        wakeTimes.append(time)
        effects.append(.wake(at: time))
    }
}
