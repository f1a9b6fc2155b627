public import Bytes
public import Journaling
public import Model
public import Ports
internal import Synchronization

/// The write-ahead journal of one log directory. It makes the small appends of all partitions durable with one sync,
/// like BookKeeper's journal (decision 0346).
///
/// This class executes the effects of `JournalState`, and all event loops share it. The loop whose event causes a write
/// copies the group into the page cache. The journal's own flusher then syncs the file, so that commits never queue
/// behind the syncs of segments.
///
/// The journal accepts commits after `open` and `start`, and until `drain` or `close`.
public final class Journal: Sendable {
    /// The component that flushes the logs for the journal.
    public struct Owner: Sendable {
        /// Flushes every log that has submitted a commit, and then calls the completion on the given loop. The
        /// completion's argument is false if a log could not be flushed.
        let flushLogs: @Sendable (any EventLoop, @escaping Completion) -> Void
        /// Takes the log directory offline.
        let failed: @Sendable (FileError) -> Void

        public init(
            flushLogs: @escaping @Sendable (any EventLoop, @escaping Completion) -> Void,
            failed: @escaping @Sendable (FileError) -> Void
        ) {
            self.flushLogs = flushLogs
            self.failed = failed
        }
    }

    public typealias Completion = @Sendable (_ succeeded: Bool) -> Void

    private struct Waiter {
        let loop: any EventLoop
        let completion: Completion
    }

    /// An effect together with the protected values that its execution needs.
    private enum Step {
        case write(JournalState.Write, to: any File, JournalHeader, headerBlock: SharedBytes?)
        case complete([Waiter], succeeded: Bool)
        case wake(at: Instant)
        case flushLogs(Owner)
    }

    private struct Protected {
        var state: JournalState?
        var file: JournalFile?
        var owner: Owner?
        /// The submitters of the pending commits, oldest first.
        var commits: [Waiter] = []
        var drains: [Waiter] = []
        var isClosed = false
    }

    private let directory: String
    private let fileSystem: any FileSystem
    private let flusher: any Flusher
    private let protected = Mutex(Protected())

    /// Creates a journal that rejects all commits. It does not access the disk.
    public init(in directory: String, flusher: any Flusher, on fileSystem: any FileSystem) {
        self.directory = directory
        self.flusher = flusher
        self.fileSystem = fileSystem
    }

    // MARK: Queries

    /// True if `open` has created a ring in this process.
    public var isOpen: Bool { protected.withLock { $0.state != nil } }

    /// The bytes of the ring that wait for a round.
    public var liveBytes: Int { protected.withLock { $0.state?.liveBytes ?? 0 } }

    /// The pace at which the logs must be flushed.
    public var pace: FlushPace { protected.withLock { $0.state?.pace ?? .relaxed } }

    /// The start time of the journal's running sync, if there is one.
    public var busySince: Instant? { flusher.busySince }

    /// The size in bytes of the largest commit that `submit` accepts, or nil if the journal is not in use.
    public var commitBytesMax: Int? {
        protected.withLock { $0.owner == nil ? nil : $0.state?.commitBytesMax }
    }

    // MARK: Lifecycle

    /// Releases the groups of the previous process, and creates the file if it is missing. Those groups must have been
    /// replayed and synced. Blocks on disk I/O.
    ///
    /// - Parameter capacity: The size of the ring in bytes. If it is too small, the journal stays disabled.
    public func open(capacity: Int, salt: UInt32) throws(LogError) {
        precondition(!isOpen, "a journal must be opened only once")
        let header = JournalHeader(salt: salt, capacity: capacity)
        let mode = header.capacity > 0 ? OpenMode.create : .readWrite
        guard var file = try JournalFile(in: directory, mode, on: fileSystem) else { return }
        let size = try onDisk { () throws(FileError) in try file.reset(to: header, on: fileSystem) }
        guard header.capacity > 0 else { return }
        protected.withLock { protected in
            guard !protected.isClosed else { return }
            (protected.state, protected.file) = (JournalState(header: header, fileSize: size), file)
        }
    }

    /// Sets the owner, without which the journal accepts no commit.
    public func start(_ owner: Owner) {
        protected.withLock { $0.owner = $0.isClosed ? nil : owner }
    }

    /// Starts a round now, if the journal has live groups. Call this on `loop`.
    public func requestRound(on loop: any EventLoop) {
        apply(on: loop) { $0.requestRound(now: loop.clock) }
    }

    /// Releases all groups and closes the journal. The completion's argument is true if no group is live. Call this on
    /// `loop`.
    public func drain(on loop: any EventLoop, completion: @escaping Completion) {
        let steps = protected.withLock { protected -> [Step] in
            let waiter = Waiter(loop: loop, completion: completion)
            defer { protected.isClosed = true }
            guard let effects = protected.state?.drain(now: loop.clock) else {
                return [.complete([waiter], succeeded: true)]
            }
            protected.drains.append(waiter)
            return Self.steps(for: effects, &protected)
        }
        perform(steps, on: loop)
    }

    /// Stops the journal and releases its owner. Live groups stay in the file for the next startup.
    public func close() {
        let steps = protected.withLock { protected in
            (protected.isClosed, protected.owner) = (true, nil)
            return Self.steps(for: protected.state?.close() ?? [], &protected)
        }
        for case .complete(let waiters, _) in steps { complete(waiters, succeeded: false) }
    }

    // MARK: Commits

    /// Submits encoded entries. Call this on `loop`.
    ///
    /// - Parameter completion: Runs later on `loop`. If its argument is false, the entries are not durable, and their
    ///   logs must sync their segments.
    /// - Returns: False if the journal is full. The completion then does not run.
    public func submit(
        _ entries: SharedBytes, on loop: any EventLoop, completion: @escaping Completion
    ) -> Bool {
        let now = loop.clock
        let steps = protected.withLock { protected -> [Step]? in
            guard protected.owner != nil, let effects = protected.state?.submit(entries, now: now)
            else { return nil }
            protected.commits.append(Waiter(loop: loop, completion: completion))
            return Self.steps(for: effects, &protected)
        }
        guard let steps else { return false }
        perform(steps, on: loop)
        return true
    }

    // MARK: Effects

    private func apply(
        on loop: any EventLoop, _ event: (inout JournalState) -> [JournalState.Effect]
    ) {
        let steps = protected.withLock { protected -> [Step] in
            guard protected.state != nil else { return [] }
            return Self.steps(for: event(&protected.state!), &protected)
        }
        perform(steps, on: loop)
    }

    private static func steps(for effects: [JournalState.Effect], _ protected: inout Protected)
        -> [Step]
    {
        var steps: [Step] = []
        for effect in effects {
            switch effect {
            case .write(let write):
                let block = write.header.flatMap { protected.file?.nextHeaderBlock($0) }
                guard let file = protected.file?.file, let header = protected.state?.header else {
                    continue
                }
                steps.append(.write(write, to: file, header, headerBlock: block))
            case .complete(let count, let isDurable):
                steps.append(.complete(Array(protected.commits[..<count]), succeeded: isDurable))
                protected.commits.removeFirst(count)
            case .wake(let time): steps.append(.wake(at: time))
            case .flushLogs: if let owner = protected.owner { steps.append(.flushLogs(owner)) }
            case .drained(let isEmpty):
                steps.append(.complete(protected.drains, succeeded: isEmpty))
                protected.drains = []
            }
        }
        return steps
    }

    private func perform(_ steps: [Step], on loop: any EventLoop) {
        for step in steps {
            switch step {
            case .write(let write, let file, let header, let block):
                perform(write, to: file, header, headerBlock: block, on: loop)
            case .complete(let waiters, let succeeded): complete(waiters, succeeded: succeeded)
            case .wake(let time):
                loop.scheduleTimer(at: time) { [self] in
                    apply(on: loop) { $0.wake(at: time, now: loop.clock) }
                }
            case .flushLogs(let owner):
                owner.flushLogs(loop) { [self] isFlushed in
                    apply(on: loop) { $0.roundFinished(isFlushed: isFlushed, now: loop.clock) }
                }
            }
        }
    }

    private func complete(_ waiters: [Waiter], succeeded: Bool) {
        for waiter in waiters {
            waiter.loop.post { [completion = waiter.completion] in completion(succeeded) }
        }
    }

    private func perform(
        _ write: JournalState.Write, to file: any File, _ header: JournalHeader,
        headerBlock: SharedBytes?,
        on loop: any EventLoop
    ) {
        do throws(FileError) {
            if let headerBlock { try file.write([headerBlock], at: 0) }
            if !write.growth.isEmpty {
                let count = write.growth.count / JournalHeader.blockSize
                try file.write(
                    Array(repeating: Self.zeroBlock, count: count),
                    at: Int64(write.growth.lowerBound))
            }
            if !write.commits.isEmpty {
                var rest = JournalGroup.encode(write.commits, at: write.position, salt: header.salt)
                for range in header.fileRanges(at: write.position, count: rest.count) {
                    try file.write([rest[0..<range.count]], at: Int64(range.lowerBound))
                    rest = rest.suffix(from: range.count)
                }
            }
        } catch {
            guard error.kind == .noSpace else { return fail(error) }
            return loop.post { [self] in apply(on: loop) { $0.writeFoundNoSpace(now: loop.clock) } }
        }
        flusher.sync([file], on: loop) { [self] failure in
            if let failure { return fail(failure) }
            apply(on: loop) { $0.writeSynced(now: loop.clock) }
        }
    }

    private static let zeroBlock = SharedBytes(
        [UInt8](repeating: 0, count: JournalHeader.blockSize))

    private func fail(_ error: FileError) {
        protected.withLock { $0.owner }?.failed(error)
        close()
    }
}
