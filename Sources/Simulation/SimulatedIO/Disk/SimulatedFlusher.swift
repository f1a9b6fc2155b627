internal import Model
internal import Ports

/// A flusher thread that performs group commit for one directory in virtual time. It runs the rounds of a `FlushQueue`,
/// each with a random fsync latency from the disk.
final class SimulatedFlusher: Flusher, @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    private let system: SimulatedFileSystem
    private let disk: SimulatedDisk
    private let process: SimulatedProcess
    private let time: VirtualTime
    /// The flusher's thread number within its process, starting at 1.
    private let thread: Int
    private var queue = FlushQueue()
    private var isArmed = false
    /// The simulated completion times of the fsyncs in this flusher's latest task (see `perform`). The simulator
    /// executes a whole task at once, without advancing the clock. These times can therefore be in the future.
    fileprivate var taskSyncEnds: [Instant] = []

    init(
        _ system: SimulatedFileSystem, _ disk: SimulatedDisk, _ process: SimulatedProcess,
        thread: Int
    ) {
        self.thread = thread
        self.system = system
        self.disk = disk
        self.process = process
        time = disk.time
        process.atEnd { [weak self] in self?.queue = FlushQueue() }
    }

    var busySince: Instant? {
        queue.blockedSince.map { since in
            max(since, taskSyncEnds.last { $0 <= time.now } ?? since)
        }
    }

    func sync(
        _ files: [any File], paths: [SyncPath], on loop: any EventLoop,
        completion: @escaping @Sendable (FileError?) -> Void
    ) {
        guard process.isAlive else { return }
        queue.add(files, paths: paths, on: loop, completion: completion)
        beginSoon()
    }

    func perform(_ work: @escaping @Sendable () -> Void) {
        guard process.isAlive else { return }
        queue.add(work: work)
        beginSoon()
    }

    private func beginSoon() {
        guard !isArmed, queue.hasQueuedWork else { return }
        isArmed = true
        let delay = time.microseconds(5...50) + disk.randomThreadDelay()
        time.schedule(after: time.lag + delay) { self.begin() }
    }

    private func begin() {
        guard process.mayRun(orLater: { [self] in begin() }) else { return }
        isArmed = false
        guard let turn = queue.begin(at: time.now) else { return }
        guard !turn.requests.isEmpty else { return performWork(of: turn) }
        let marked = turn.requests.map { request in
            request.files.map { (file: Self.asSimulated($0), mark: Self.asSimulated($0).file.mark) }
        }
        time.schedule(after: disk.randomSyncLatency()) { self.finish(turn, marked) }
    }

    /// The files of one flush request, each with a snapshot of its content at the start of the fsync.
    private typealias FileSyncSnapshots = [(file: SimulatedFile, mark: DiskFile.SyncSnapshot)]

    private func finish(_ turn: FlushQueue.SyncBatch, _ marked: [FileSyncSnapshots]) {
        guard process.mayRun(orLater: { [self] in finish(turn, marked) }) else { return }
        // A stall that began during the fsync delays its completion too.
        let stalledUntil = max(disk.stalledUntil, disk.hangsUntil(thread: thread))
        guard stalledUntil <= time.now else {
            time.schedule(at: stalledUntil) { self.finish(turn, marked) }
            return
        }
        queue.recordProgress(of: turn, at: time.now)
        let ofFiles = marked.map { files in
            Self.firstFailure(of: files) { begun throws(FileError) in
                try begun.file.finishSync(begun.mark)
            }
        }
        if turn.requests.allSatisfy(\.paths.isEmpty) { return notifyCompletion(turn, ofFiles) }
        // Paths are synced after files, as on Linux. Each path's fsync covers what exists when it starts.
        let failures = zip(turn.requests, ofFiles).map { request, failure in
            failure ?? Self.firstFailure(of: request.paths, system.sync)
        }
        time.schedule(after: disk.randomSyncLatency()) { self.notifyCompletion(turn, failures) }
    }

    private static func firstFailure<Item>(
        of items: [Item], _ sync: (Item) throws(FileError) -> Void
    ) -> FileError? {
        do throws(FileError) {
            for item in items { try sync(item) }
            return nil
        } catch {
            return error
        }
    }

    private func notifyCompletion(_ turn: FlushQueue.SyncBatch, _ failures: [FileError?]) {
        guard process.mayRun(orLater: { [self] in notifyCompletion(turn, failures) }) else {
            return
        }
        queue.recordProgress(of: turn, at: time.now)
        for (request, failure) in zip(turn.requests, failures) {
            let completion = request.completion
            request.loop.post { completion(failure) }
        }
        performWork(of: turn)
    }

    private func performWork(of turn: FlushQueue.SyncBatch) {
        guard let work = turn.work else { return end(turn) }
        guard process.mayRun(orLater: { [self] in performWork(of: turn) }) else { return }
        queue.markSyncsComplete()
        let hangsUntil = disk.hangsUntil(thread: thread)
        guard hangsUntil <= time.now else {
            time.schedule(at: hangsUntil) { self.performWork(of: turn) }
            return
        }
        taskSyncEnds = []
        let spent = time.run(as: self, work)
        time.schedule(after: spent + .microseconds(1)) { self.end(turn) }
    }

    private func end(_ turn: FlushQueue.SyncBatch) {
        queue.end(turn)
        beginSoon()
    }

    private static func asSimulated(_ file: any File) -> SimulatedFile {
        guard let file = file as? SimulatedFile else {
            preconditionFailure("a simulated flusher requires a SimulatedFile")
        }
        return file
    }
}

extension SimulatedDisk {
    /// Delays the running task by the latency of one fsync.
    func waitForSync() {
        time.spend(randomSyncLatency())
        (time.current as? SimulatedFlusher)?.taskSyncEnds.append(time.now + time.lag)
    }
}
