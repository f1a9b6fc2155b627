internal import Bytes
public import Model
public import Ports

/// The simulated disk of one host. It outlives the processes that use it and models what survives a power loss.
///
/// File content becomes durable through `sync` on the file, and directory entries through `syncDirectory` on the parent
/// directory. Killing a process loses no data. The writes of a failed `sync` stay visible until the next power loss,
/// but no later `sync` makes them durable.
public final class SimulatedDisk: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    let time: VirtualTime
    private var random: PRNG
    private(set) var root = DiskDirectory(number: 0) {
        didSet {
            directories = [:]
            durableNamesVersion += 1
        }
    }
    /// A counter that is incremented whenever the durable entries of any directory may have changed.
    package private(set) var durableNamesVersion = 0
    /// A cache of directories by path, because lookups are frequent. It is cleared when a directory is created, moved
    /// or removed.
    private var directories: [String: DiskDirectory] = [:]
    private var nextNumber: UInt64 = 1
    private var nameChanges: [DirectoryEntryChange] = []
    private var locks: [String: SimulatedProcess] = [:]

    /// The range of fsync latencies in microseconds. One fsync in forty takes thirty times as long.
    public var syncLatency = defaultSyncLatency
    private static let defaultSyncLatency = 60...600
    /// The extra latency that is added to every fsync.
    public var extraSyncLatency = Duration.zero
    /// The longest time that a flusher thread waits for a CPU before it starts its next piece of work, or nil if the
    /// thread never waits.
    public var threadDelayMax: Duration?
    /// The disk size in bytes that the broker sees. The broker uses this size to compute two limits: the size of its
    /// journal, and the memory for the tails.
    ///
    /// The simulated disk does not enforce this size. Writes run out of space only while `isFull` is true.
    public var totalBytes = SimulatedFileSystem.freeBytes
    /// The free space that the disk reports unless it is full, or nil if the space is ample.
    public var freeBytes: Int64?
    /// The end of the current disk stall. No fsync completes before this time.
    public private(set) var stalledUntil = Instant.zero
    /// If true, writes fail with `ENOSPC`.
    public var isFull = false { didSet { updateFailureFlag() } }
    /// The number of times that a file on this disk was corrupted by fault injection.
    package var corruptionCount = 0
    /// The number of files that fault injection has removed.
    package internal(set) var removalCount = 0
    /// If true, every fsync fails with an I/O error.
    public var failsSyncs = false { didSet { updateFailureFlag() } }
    /// Directories in which fsync fails while other directories work. This simulates one failing disk among several.
    public var failingDirectories: Set<String> = [] { didSet { updateFailureFlag() } }
    /// Directories in which all reads and writes fail.
    public var deadDirectories: Set<String> = [] { didSet { updateFailureFlag() } }
    /// The fault that currently breaks the atomic replacement of small files, if any.
    public var replacementFault: FileReplacementFault? { didSet { updateFailureFlag() } }
    /// The file descriptor availability reported to the node. Opening a file succeeds regardless of this value.
    public var descriptorSupply = FileDescriptorPressure.ample
    /// The flusher thread that is blocked by fault injection, and the time at which it resumes.
    private var hanging: (thread: Int, until: Instant) = (0, .zero)
    /// If true, fsync reports success without making anything durable.
    public var ignoresSyncs = false { didSet { updateFailureFlag() } }
    /// True if the disk has had a fault since the host's current process started. The broker is then allowed to take
    /// the disk offline.
    package private(set) var hasFailed = false

    /// The number of disk operations that still complete before the scheduled power loss.
    private var operationsLeft: Int?
    private var onPowerFailure: (() -> Void)?
    /// The directory tree that survives a power loss, captured if the power failed in the middle of a simulation event.
    private var survivingTree: DiskDirectory?

    public init(time: VirtualTime, seed: UInt64) {
        self.time = time
        random = PRNG(seed: seed)
    }

    // MARK: Faults

    /// Clears all faults and cancels any scheduled power loss.
    public func recover() {
        operationsLeft = nil
        onPowerFailure = nil
        stalledUntil = min(stalledUntil, time.now)
        syncLatency = Self.defaultSyncLatency
        extraSyncLatency = .zero
        threadDelayMax = nil
        isFull = false
        failsSyncs = false
        failingDirectories = []
        deadDirectories = []
        replacementFault = nil
        descriptorSupply = .ample
        hanging.until = min(hanging.until, time.now)
        ignoresSyncs = false
    }

    /// Blocks all fsyncs for the duration `length`.
    public func stall(for length: Duration) {
        stalledUntil = time.now + length
        updateFailureFlag()
    }

    /// Blocks one flusher thread for `length` while the other threads continue.
    public func hang(thread: Int, for length: Duration) {
        hanging = (thread, time.now + length)
        updateFailureFlag()
    }

    /// Returns the time until which `thread` is blocked.
    func hangsUntil(thread: Int) -> Instant { thread == hanging.thread ? hanging.until : .zero }

    /// True while fsyncs are stalled or a flusher thread is blocked.
    package var isHanging: Bool { max(stalledUntil, hanging.until) > time.now }

    private func updateFailureFlag() {
        let isHealthy =
            !isFull && !failsSyncs && !ignoresSyncs && failingDirectories.isEmpty
            && deadDirectories.isEmpty && replacementFault == nil
        if !isHealthy || isHanging { hasFailed = true }
    }

    /// Resets `hasFailed` when a new process starts on the host. The flag stays true if a file on this disk was ever
    /// corrupted.
    package func processStarts() {
        hasFailed = corruptionCount > 0
        updateFailureFlag()
    }

    /// Schedules a power loss after `count` more operations. `then` must end the host's processes immediately.
    public func losePower(afterOperations count: Int, then: @escaping () -> Void) {
        operationsLeft = count
        onPowerFailure = then
    }

    /// Simulates a power loss. Data that is not durable is lost wholly or partly.
    public func losePower() {
        operationsLeft = nil
        onPowerFailure = nil
        root = survivingTree ?? treeAfterPowerLoss()
        survivingTree = nil
        nameChanges = []
        locks = [:]
    }

    /// Cancels a scheduled power loss because its target process has ended. This also discards any captured surviving
    /// state, so that a later power loss does not restore it.
    public func cancelPowerFailure() {
        operationsLeft = nil
        onPowerFailure = nil
        survivingTree = nil
    }

    /// Counts one disk operation and triggers the scheduled power loss if it is due.
    func countOperation() {
        guard let left = operationsLeft else { return }
        guard left == 0 else {
            operationsLeft = left - 1
            return
        }
        operationsLeft = nil
        survivingTree = treeAfterPowerLoss()
        onPowerFailure?()
        onPowerFailure = nil
    }

    /// Replaces the disk with an empty one. No process may be running on the host.
    ///
    /// - Returns: The removed disk, for inspection.
    @discardableResult
    public func wipe() -> SimulatedDisk {
        cancelPowerFailure()
        let former = SimulatedDisk(time: time, seed: 0)
        former.root = root
        root = DiskDirectory(number: 0)
        nameChanges = []
        locks = [:]
        time.trace.record(.fault, 1, at: time.now)
        return former
    }

    /// Returns a crash-consistent copy of the disk, like a volume snapshot. The copy has all durable data, and some of
    /// the data that was written but not synced.
    public func snapshot() -> SimulatedDisk {
        let copy = SimulatedDisk(time: time, seed: 0)
        copy.root = afterPowerLoss(of: root)
        copy.nextNumber = nextNumber
        return copy
    }

    /// Replaces the disk's content with a copy of `snapshot`. No process may be running on the host.
    public func restore(_ snapshot: SimulatedDisk) {
        wipe()
        root = afterPowerLoss(of: snapshot.root)
        nextNumber = max(nextNumber, snapshot.nextNumber)
    }

    private func treeAfterPowerLoss() -> DiskDirectory {
        let mode = random.nextInt(3)
        let prefix = nameChanges.isEmpty ? 0 : random.nextInt(nameChanges.count + 1)
        // A journal orders the changes within a directory, so losing one change also loses the later ones there.
        var ended: [DiskDirectory] = []
        for (index, change) in nameChanges.enumerated() {
            let survives =
                switch mode {
                case 0: false
                case 1: index < prefix
                default: !ended.contains { change.touches($0) } && random.nextInt(4) > 0
                }
            if survives {
                change.applyDurably()
            } else {
                ended += [change.removed?.directory, change.added?.directory].compactMap { $0 }
            }
        }
        let left = afterPowerLoss(of: root)
        time.trace.record(.loss, left.number, UInt64(mode), UInt64(prefix), at: time.now)
        return left
    }

    private func afterPowerLoss(of directory: DiskDirectory) -> DiskDirectory {
        var left: [String: DiskEntry] = [:]
        for (name, entry) in directory.durable.sorted(by: { $0.key < $1.key }) {
            let kept: DiskEntry =
                switch entry {
                case .file(let file): .file(file.afterPowerLoss(&random))
                case .directory(let inner): .directory(afterPowerLoss(of: inner))
                }
            left[name] = kept
        }
        return DiskDirectory(number: directory.number, holding: left)
    }

    // MARK: Syncs

    /// Makes all files and directory entries durable, as the kernel does within about 30 seconds.
    public func writeBack() {
        for change in nameChanges { change.applyDurably() }
        nameChanges = []
        durableNamesVersion += 1
        for file in paths.compactMap(file(at:)) { file.synced(file.mark) }
    }

    /// Returns a random delay before a flusher thread starts its next piece of work. On average, one call in four
    /// returns a delay, and the other calls return zero.
    func randomThreadDelay() -> Duration {
        guard let threadDelayMax, time.randomInt(0...3) == 0 else { return .zero }
        return time.microseconds(0...Int(threadDelayMax.inMilliseconds) * 1_000)
    }

    /// Returns a random latency for an fsync that starts now.
    func randomSyncLatency() -> Duration {
        let length = time.microseconds(syncLatency)
        let whole = (time.randomInt(0...39) == 0 ? length * 30 : length) + extraSyncLatency
        // Earlier fsyncs of the same work item have already waited for part of the stall.
        let present = time.now + time.lag
        return stalledUntil > present ? (stalledUntil - present) + whole : whole
    }

    // MARK: Directory entries

    func makeNumber() -> UInt64 {
        nextNumber += 1
        return nextNumber
    }

    static func components(_ path: String) -> [Substring] { path.split(separator: "/") }

    func entry(at path: String) -> DiskEntry? {
        guard !path.isEmpty, path != "/" else { return .directory(root) }
        return location(of: path).flatMap { $0.directory.entries[$0.name] }
    }

    package func directory(at path: String) -> DiskDirectory? {
        if let known = directories[path] { return known }
        guard case .directory(let directory)? = entry(at: path) else { return nil }
        directories[path] = directory
        return directory
    }

    /// Returns the parent directory of `path` and its last component.
    func location(of path: String) -> DirectoryEntryChange.Name? {
        guard let slash = path.utf8.lastIndex(of: UInt8(ascii: "/")) else { return nil }
        guard let parent = directory(at: String(path[..<slash])) else { return nil }
        return DirectoryEntryChange.Name(
            directory: parent, name: String(path[path.utf8.index(after: slash)...]))
    }

    /// Applies a change to the visible directory entries. It becomes durable when the directory is fsynced.
    func change(_ change: DirectoryEntryChange) {
        if case .directory = change.entry { directories = [:] }
        if let removed = change.removed { removed.directory.set(removed.name, nil) }
        if let added = change.added { added.directory.set(added.name, change.entry) }
        nameChanges.append(change)
        time.trace.record(.directory, change.entry.number, at: time.now)
        countOperation()
    }

    func synced(_ directory: DiskDirectory) {
        guard !ignoresSyncs else { return countOperation() }
        // Make the pending changes of this directory durable. One such change can be a move, for example from `other/a`
        // to `this/b`. The move cannot be durable unless the creation of `other/a` is durable too. So also make the
        // earlier changes to `other/a` durable.
        var (synced, pending) = ([DirectoryEntryChange](), [DirectoryEntryChange]())
        var foreignNames: [DirectoryEntryChange.Name] = []
        for change in nameChanges.reversed() {
            guard change.touches(directory) || foreignNames.contains(where: change.touches) else {
                pending.append(change)
                continue
            }
            synced.append(change)
            foreignNames += change.names.filter { $0.directory !== directory }
        }
        for change in synced.reversed() { change.applyDurably() }
        nameChanges = pending.reversed()
        durableNamesVersion += 1
        time.trace.record(.sync, directory.number, at: time.now)
        countOperation()
    }

    // MARK: Locks

    func lock(_ path: String, for process: SimulatedProcess) -> Bool {
        if let holder = locks[path], holder.isAlive { return false }
        locks[path] = process
        return true
    }

    func unlock(_ path: String, for process: SimulatedProcess) {
        if locks[path] === process { locks[path] = nil }
    }
}
