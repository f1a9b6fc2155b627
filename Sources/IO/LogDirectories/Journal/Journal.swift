public import Bytes
internal import Journaling
public import Model
public import Ports
internal import Synchronization

/// The write-ahead journal of one log directory. The journal makes the small appends of all partitions durable with one
/// sync, like BookKeeper's journal (decision 0346).
///
/// The state machine `JournalState` makes the decisions, and this class performs the resulting I/O. All event loops
/// share the journal. The journal has its own flusher, which encodes, writes and syncs the entries in the background.
/// No event loop therefore waits for the file, and no journal write queues behind the syncs of segments.
///
/// A *commit* is a set of entries that an event loop submits together. The journal accepts commits after `open` and
/// `start`, and until `drain` or `close`.
public final class Journal: Sendable {
    public typealias Completion = @Sendable (_ succeeded: Bool) -> Void

    private struct Waiter {
        let loop: any EventLoop
        let completion: Completion
    }

    /// A journal write, together with the header and the file that the write needs. These values are copied while the
    /// journal's lock is held, so that the write can run without the lock.
    private struct PreparedWrite {
        let write: JournalState.Write
        let header: JournalHeader
        let headerBlock: SharedBytes?
        /// The journal's file. The file is wrapped in a list because the flusher's `sync` method takes a list.
        let files: [any File]
    }

    /// The actions that result from one change of the journal's state. The journal collects the actions while it holds
    /// its lock, and performs them after it has released the lock.
    private struct Work {
        var write: PreparedWrite?
        var durableCommits: [Waiter] = []
        /// The callers of `submit` or `drain` whose requests have failed.
        var failed: [Waiter] = []
        var finishedDrains: [Waiter] = []
        var wakeTimes: [Instant] = []
    }

    private struct Protected {
        var state: JournalState?
        var file: JournalFile?
        /// An array that contains only the journal's file. The `Flusher` expects an array. Storing the array avoids an
        /// allocation for each sync.
        var filesToSync: [any File] = []
        /// The handler that takes the log directory offline after an I/O error. The journal accepts entries only while
        /// this handler is set.
        var onFailure: (@Sendable (FileError) -> Void)?
        /// The callers of `submit` whose entries are not durable yet, oldest first.
        var commits: [Waiter] = []
        var drains: [Waiter] = []
        var isClosed = false
        /// The time at which the current write to the journal file was submitted for background I/O, or nil if no write
        /// is in progress.
        var writingSince: Instant?

        /// Removes the first `count` waiters from `commits` and returns them. Each waiter represents a call of `submit`
        /// that has not completed yet.
        mutating func takeCommits(_ count: Int) -> [Waiter] {
            guard count < commits.count else { return exchange(&commits, with: []) }
            defer { commits.removeFirst(count) }
            return Array(commits[..<count])
        }
    }

    private let directory: String
    private let fileSystem: any FileSystem
    private let flusher: any Flusher
    private let protected = Mutex(Protected())

    /// Creates a journal that rejects all entries until it is opened and started. It does not access the disk.
    public init(in directory: String, flusher: any Flusher, on fileSystem: any FileSystem) {
        self.directory = directory
        self.flusher = flusher
        self.fileSystem = fileSystem
    }

    // MARK: Queries

    /// True if `open` has set up the journal's ring buffer in this process.
    public var isOpen: Bool { protected.withLock { $0.state != nil } }

    /// The number of bytes in the journal's ring buffer that hold live groups.
    public var liveBytes: Int { protected.withLock { $0.state?.liveBytes ?? 0 } }

    /// The fraction of the journal's ring buffer that is in use. The fraction includes the written entries that the
    /// journal must still keep, and the entries that wait to be written.
    public var usedFraction: Double { protected.withLock { $0.state?.usedFraction ?? 0 } }

    /// The start time of the journal's write or sync in progress, or nil if the journal is idle.
    public var busySince: Instant? { protected.withLock { $0.writingSince } ?? flusher.busySince }

    /// The maximum number of bytes that one call of `submit` accepts, or nil if the journal is not in use.
    public var commitBytesMax: Int? {
        protected.withLock { $0.onFailure == nil ? nil : $0.state?.commitBytesMax }
    }

    // MARK: Lifecycle

    /// Discards the journal entries of the previous process, and creates the journal file if it is missing. The caller
    /// must have replayed those entries and synced the segments. Blocks on disk I/O.
    ///
    /// - Parameter capacity: The size in bytes of the ring buffer in the journal file. If the size is too small, the
    ///   journal stays disabled, and the file has only a header.
    /// - Parameter memoryBytes: The memory budget for the entries that are not durable yet.
    public func open(capacity: Int, memoryBytes: Int, salt: UInt32) throws(LogError) {
        precondition(!isOpen, "a journal must be opened only once")
        guard var file = try JournalFile(in: directory, .create, on: fileSystem) else { return }
        let header = try file.keepingRing(in: JournalHeader(salt: salt, capacity: capacity))
        try onDisk { () throws(FileError) in try file.reset(to: header, on: fileSystem) }
        guard header.capacity > 0 else { return }
        protected.withLock { protected in
            guard !protected.isClosed else { return }
            protected.state = JournalState(header: header, memoryBytes: memoryBytes)
            (protected.file, protected.filesToSync) = (file, [file.file])
        }
    }

    /// Starts the journal, which accepts entries from now on.
    ///
    /// - Parameter onFailure: Called if the journal has an I/O error. The closure must take the log directory offline.
    public func start(onFailure: @escaping @Sendable (FileError) -> Void) {
        protected.withLock { $0.onFailure = $0.isClosed ? nil : onFailure }
    }

    /// Makes the journal keep all new entries until `releaseGroups` is called. Call this method before you `submit` an
    /// entry that must be kept.
    ///
    /// - Returns: The journal position from which entries are kept, or nil if the journal is not open.
    public func retainGroups() -> Int? { protected.withLock { $0.state?.retainGroups() } }

    /// Lets the journal discard the entries before the journal position `position`, or all entries if `position` is
    /// nil. Call this method on `loop`.
    public func releaseGroups(below position: Int?, on loop: any EventLoop) {
        apply(on: loop) { $0.releaseGroups(below: position, now: loop.clock) }
    }

    /// Rejects further entries, and closes the journal once no partition log needs any journal entry for recovery. The
    /// completion's argument is true if the journal is empty. Call this method on `loop`.
    public func drain(on loop: any EventLoop, completion: @escaping Completion) {
        let work = protected.withLock { protected in
            let waiter = Waiter(loop: loop, completion: completion)
            defer { protected.isClosed = true }
            guard let effects = protected.state?.drain(now: loop.clock) else {
                return Work(finishedDrains: [waiter])
            }
            protected.drains.append(waiter)
            return Self.work(for: effects, &protected)
        }
        perform(work, on: loop)
    }

    /// Stops the journal and drops its failure handler. The live entries stay in the file, and the next startup replays
    /// them.
    public func close() {
        let work = protected.withLock { protected in
            (protected.isClosed, protected.onFailure) = (true, nil)
            return Self.work(for: protected.state?.close() ?? [], &protected)
        }
        post(false, to: work.failed)
    }

    // MARK: Commits

    /// Submits encoded entries for writing to the journal. Call this method on `loop`.
    ///
    /// - Parameter completion: Runs later on `loop`. If its argument is false, the entries are not durable, and the
    ///   partition logs that submitted the entries must sync their own segments instead.
    /// - Returns: False if the journal is full. The completion then does not run.
    public func submit(
        _ entries: SharedBytes, on loop: any EventLoop, completion: @escaping Completion
    ) -> Bool {
        let now = loop.clock
        let work = protected.withLock { protected -> Work? in
            guard protected.onFailure != nil,
                let effects = protected.state?.submit(entries, now: now)
            else { return nil }
            protected.commits.append(Waiter(loop: loop, completion: completion))
            return Self.work(for: effects, &protected)
        }
        guard let work else { return false }
        perform(work, on: loop)
        return true
    }

    // MARK: Effects

    private func apply(
        on loop: any EventLoop, _ event: (inout JournalState) -> [JournalState.Effect]
    ) {
        let work = protected.withLock { protected in
            guard protected.state != nil else { return Work() }
            return Self.work(for: event(&protected.state!), &protected)
        }
        perform(work, on: loop)
    }

    private static func work(for effects: [JournalState.Effect], _ protected: inout Protected)
        -> Work
    {
        var work = Work()
        for effect in effects {
            switch effect {
            case .write(let write):
                guard let header = protected.state?.header else { continue }
                let block = write.header.flatMap { protected.file?.nextHeaderBlock($0) }
                work.write = PreparedWrite(
                    write: write, header: header, headerBlock: block, files: protected.filesToSync)
            case .complete(let count, isDurable: true):
                work.durableCommits = protected.takeCommits(count)
            case .complete(let count, isDurable: false): work.failed += protected.takeCommits(count)
            case .wake(let time): work.wakeTimes.append(time)
            case .drained(isEmpty: true):
                work.finishedDrains = exchange(&protected.drains, with: [])
            case .drained(isEmpty: false): work.failed += exchange(&protected.drains, with: [])
            }
        }
        return work
    }

    private func perform(_ work: Work, on loop: any EventLoop) {
        // Start the next write and sync first, so that the disk works while this event loop runs the completions of the
        // previous sync.
        if let write = work.write { perform(write, on: loop) }
        for waiter in work.durableCommits {
            // A completion must not run inside a call of `submit`. The direct call below is safe, because
            // `durableCommits` has entries only when this method is called from the callback of a finished disk sync.
            if waiter.loop === loop { waiter.completion(true) } else { post(true, to: waiter) }
        }
        post(false, to: work.failed)
        post(true, to: work.finishedDrains)
        for time in work.wakeTimes {
            loop.scheduleTimer(at: time) { [self] in
                apply(on: loop) { $0.wake(at: time, now: loop.clock) }
            }
        }
    }

    private func post(_ succeeded: Bool, to waiters: [Waiter]) {
        for waiter in waiters { post(succeeded, to: waiter) }
    }

    private func post(_ succeeded: Bool, to waiter: Waiter) {
        waiter.loop.post { [completion = waiter.completion] in completion(succeeded) }
    }

    private func perform(_ prepared: PreparedWrite, on loop: any EventLoop) {
        let now = loop.clock
        protected.withLock { $0.writingSince = now }
        flusher.perform { [self] in
            let failure = write(prepared)
            protected.withLock { $0.writingSince = nil }
            if let failure {
                return loop.post { [self] in
                    guard failure.kind == .noSpace else { return fail(failure) }
                    apply(on: loop) { $0.writeFoundNoSpace(now: loop.clock) }
                }
            }
            flusher.sync(prepared.files, on: loop) { [self] failure in
                if let failure { return fail(failure) }
                apply(on: loop) { $0.writeSynced(now: loop.clock) }
            }
        }
    }

    /// Writes `prepared` to the journal file, without syncing the file. The data has up to three parts: a new journal
    /// header, filler that makes the file larger, and journal entries. This method blocks on disk I/O.
    ///
    /// - Returns: The error of the first write that fails, or nil if all writes succeed.
    private func write(_ prepared: PreparedWrite) -> FileError? {
        let (write, header, file) = (prepared.write, prepared.header, prepared.files[0])
        do throws(FileError) {
            if let block = prepared.headerBlock { try file.write([block], at: 0) }
            if !write.growth.isEmpty {
                let count = write.growth.count / JournalHeader.blockSize
                try file.write(
                    Array(repeating: JournalGroup.unusedBlock, count: count),
                    at: Int64(write.growth.lowerBound))
            }
            guard !write.commits.isEmpty else { return nil }
            let group = JournalGroup.encode(write.commits, at: write.position, salt: header.salt)
            let (first, wrapped) = header.fileRanges(at: write.position, count: group.count)
            try file.write([group[0..<first.count]], at: Int64(first.lowerBound))
            if !wrapped.isEmpty {
                try file.write([group.suffix(from: first.count)], at: Int64(wrapped.lowerBound))
            }
            return nil
        } catch {
            return error
        }
    }

    private func fail(_ error: FileError) {
        protected.withLock { $0.onFailure }?(error)
        close()
    }
}
