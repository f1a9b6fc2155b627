internal import Bytes
public import Model
public import Ports

/// The disk of one host. It outlives the processes that use it, and tells what a power loss leaves.
///
/// Nothing is durable before it was synced: bytes of a file by `sync` of the file, names by `syncDirectory`
/// of the directory they stand in. A process that is killed loses nothing.
public final class SimulatedDisk: @unchecked Sendable {
    // SAFETY: a simulated world lives on one thread.

    let time: VirtualTime
    private var random: PRNG
    private(set) var root = DiskDirectory(number: 0) {
        didSet {
            directories = [:]
            durableNamesVersion += 1
        }
    }
    /// Raised whenever other names than before may be durable, in any directory.
    private(set) var durableNamesVersion = 0
    /// Directories by path, until one of them is made, moved or removed: they are asked for all the time.
    private var directories: [String: DiskDirectory] = [:]
    private var nextNumber: UInt64 = 1
    private var nameChanges: [NameChange] = []
    private var locks: [String: SimulatedProcess] = [:]

    /// How long a sync takes, in microseconds; one in forty takes thirty times as long.
    public var syncLength = usualSyncLength
    private static let usualSyncLength = 60...600
    /// Added to the length of every sync.
    public var extraSyncLength = Duration.zero
    /// Syncs that began do not end before.
    public private(set) var stalledUntil = Instant.zero
    /// Writes find no room.
    public var isFull = false { didSet { noteFault() } }
    /// How often its files were changed by nobody's program.
    var damageCount = 0
    /// Syncs fail.
    public var failsSyncs = false { didSet { noteFault() } }
    /// Directories of which syncs fail, while the others are well: a disk of several.
    public var failingDirectories: Set<String> = [] { didSet { noteFault() } }
    /// Directories of which nothing can be read or written.
    public var deadDirectories: Set<String> = [] { didSet { noteFault() } }
    /// Small files cannot be replaced.
    public var replacementFault: ReplacementFault? { didSet { noteFault() } }
    /// What its node is told. Files open all the same.
    public var descriptorSupply = DescriptorSupply.ample
    /// One of the threads that sync and write for a process hangs, by its number.
    private var hanging: (thread: Int, until: Instant) = (0, .zero)
    /// Syncs are said to have succeeded, and nothing is durable.
    public var liesAboutSyncs = false { didSet { noteFault() } }
    /// Something was wrong with it since the present process of its host was started: that one may give it up.
    private(set) var hasFailed = false

    /// The power fails in the middle of the operation with this number from now on.
    private var operationsLeft: Int?
    private var whenPowerFails: (() -> Void)?
    /// What the power loss left, once it came in the middle of an event.
    private var survivors: DiskDirectory?

    public init(time: VirtualTime, seed: UInt64) {
        self.time = time
        random = PRNG(seed: seed)
    }

    // MARK: Faults

    /// Nothing is wrong with the disk any more, and its power will not fail.
    public func recover() {
        operationsLeft = nil
        whenPowerFails = nil
        stalledUntil = min(stalledUntil, time.now)
        syncLength = Self.usualSyncLength
        extraSyncLength = .zero
        isFull = false
        failsSyncs = false
        failingDirectories = []
        deadDirectories = []
        replacementFault = nil
        descriptorSupply = .ample
        hanging.until = min(hanging.until, time.now)
        liesAboutSyncs = false
    }

    /// Syncs hang for so long.
    public func stall(for length: Duration) {
        stalledUntil = time.now + length
        noteFault()
    }

    /// What one of the disk's threads was given waits for so long, while the others go on.
    public func hang(thread: Int, for length: Duration) {
        hanging = (thread, time.now + length)
        noteFault()
    }

    /// Until when a thread hangs.
    func hangsUntil(thread: Int) -> Instant { thread == hanging.thread ? hanging.until : .zero }

    /// Whether syncs, or some of them, do not end.
    var isHanging: Bool { max(stalledUntil, hanging.until) > time.now }

    private func noteFault() {
        let isWell =
            !isFull && !failsSyncs && !liesAboutSyncs && failingDirectories.isEmpty
            && deadDirectories.isEmpty && replacementFault == nil
        if !isWell || isHanging { hasFailed = true }
    }

    /// Its host's next process begins to use it: one that may meet what was damaged before.
    func processStarts() {
        hasFailed = damageCount > 0
        noteFault()
    }

    /// After `count` more changes the power fails; `then` must end the host's processes at once.
    public func losePower(afterOperations count: Int, then: @escaping () -> Void) {
        operationsLeft = count
        whenPowerFails = then
    }

    /// The power is gone: what is not durable is lost, wholly or partly.
    public func losePower() {
        operationsLeft = nil
        whenPowerFails = nil
        root = survivors ?? survive()
        survivors = nil
        nameChanges = []
        locks = [:]
    }

    /// The process for which a power failure was on its way is gone: the failure does not come, and nothing of
    /// the state that it would have left is shown at a later one.
    public func forgetPowerFailure() {
        operationsLeft = nil
        whenPowerFails = nil
        survivors = nil
    }

    /// Counts a change.
    func noteOperation() {
        guard let left = operationsLeft else { return }
        guard left == 0 else {
            operationsLeft = left - 1
            return
        }
        operationsLeft = nil
        survivors = survive()
        whenPowerFails?()
        whenPowerFails = nil
    }

    /// The disk is exchanged for an empty one, while nothing runs on its host.
    ///
    /// - Returns: what was taken out, for those who want to look at it.
    @discardableResult
    public func wipe() -> SimulatedDisk {
        forgetPowerFailure()
        let former = SimulatedDisk(time: time, seed: 0)
        former.root = root
        root = DiskDirectory(number: 0)
        nameChanges = []
        locks = [:]
        time.trace.note(.fault, 1, at: time.now)
        return former
    }

    private func survive() -> DiskDirectory {
        let mode = random.below(3)
        let prefix = nameChanges.isEmpty ? 0 : random.below(nameChanges.count + 1)
        // Journals keep the order of names within a directory: what follows a lost change there is lost too.
        var ended: [DiskDirectory] = []
        for (index, change) in nameChanges.enumerated() {
            let isKept =
                switch mode {
                case 0: false
                case 1: index < prefix
                default: !ended.contains { change.touches($0) } && random.below(4) > 0
                }
            if isKept {
                change.applyDurably()
            } else {
                ended += [change.removed?.directory, change.added?.directory].compactMap { $0 }
            }
        }
        let left = survivor(of: root)
        time.trace.note(.loss, left.number, UInt64(mode), UInt64(prefix), at: time.now)
        return left
    }

    private func survivor(of directory: DiskDirectory) -> DiskDirectory {
        var left: [String: DiskEntry] = [:]
        for (name, entry) in directory.durable.sorted(by: { $0.key < $1.key }) {
            let kept: DiskEntry =
                switch entry {
                case .file(let file): .file(file.survivor(&random))
                case .directory(let inner): .directory(survivor(of: inner))
                }
            left[name] = kept
        }
        return DiskDirectory(number: directory.number, holding: left)
    }

    // MARK: Syncs

    /// How long a sync that begins now takes.
    func drawSyncLength() -> Duration {
        let length = time.microseconds(syncLength)
        let whole = (time.draw(0...39) == 0 ? length * 30 : length) + extraSyncLength
        // One that comes after others in the same work has waited with them.
        let present = time.now + time.lag
        return stalledUntil > present ? (stalledUntil - present) + whole : whole
    }

    // MARK: Names

    func makeNumber() -> UInt64 {
        nextNumber += 1
        return nextNumber
    }

    static func components(_ path: String) -> [Substring] { path.split(separator: "/") }

    func entry(at path: String) -> DiskEntry? {
        guard !path.isEmpty, path != "/" else { return .directory(root) }
        return place(of: path).flatMap { $0.directory.entries[$0.name] }
    }

    func directory(at path: String) -> DiskDirectory? {
        if let known = directories[path] { return known }
        guard case .directory(let directory)? = entry(at: path) else { return nil }
        directories[path] = directory
        return directory
    }

    /// The directory in which `path` stands, and its name there.
    func place(of path: String) -> NameChange.Name? {
        guard let slash = path.utf8.lastIndex(of: UInt8(ascii: "/")) else { return nil }
        guard let parent = directory(at: String(path[..<slash])) else { return nil }
        return NameChange.Name(
            directory: parent, name: String(path[path.utf8.index(after: slash)...]))
    }

    /// Changes names as programs see them; durable after the directory was synced.
    func change(_ change: NameChange) {
        if case .directory = change.entry { directories = [:] }
        if let removed = change.removed { removed.directory.set(removed.name, nil) }
        if let added = change.added { added.directory.set(added.name, change.entry) }
        nameChanges.append(change)
        time.trace.note(.directory, change.entry.number, at: time.now)
        noteOperation()
    }

    func synced(_ directory: DiskDirectory) {
        guard !liesAboutSyncs else { return noteOperation() }
        for change in nameChanges where change.touches(directory) { change.applyDurably() }
        nameChanges.removeAll { $0.touches(directory) }
        durableNamesVersion += 1
        time.trace.note(.sync, directory.number, at: time.now)
        noteOperation()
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
