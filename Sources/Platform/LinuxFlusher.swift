public import Model
public import Ports
internal import Synchronization

/// Group commit: the threads of a log directory that make written files durable.
///
/// Up to sixteen files are synced side by side, each as soon as it is asked for. What finds no room waits, and is
/// served together: the slower the disk, the larger the groups. A file asked for several times in a group is synced
/// once. A group of many files and directories is made durable by one `syncfs`, which costs the disk one journal commit
/// instead of one for each (1,000 files: 6 ms instead of 117 ms), unless the machine holds much that is to be written.
/// Blocking work takes turns with the groups, and runs alone.
///
/// Threads start when they are needed, and end after what was asked for when nobody holds the flusher any more.
public final class LinuxFlusher: Flusher {
    private let queue = Mutex(FlushQueue())
    private let threads = WorkerPool(name: "flusher", threadsMax: FlushQueue.width)
    private let group: SyncGroup

    /// A flusher for the files below `directory`.
    public init(for directory: String) { group = SyncGroup(directory, threads: threads) }

    public func sync(
        _ files: [any File], paths: [SyncPath], on loop: any Loop,
        completion: @escaping @Sendable (FileError?) -> Void
    ) {
        start(turn { $0.add(files, paths: paths, on: loop, completion: completion) })
    }

    public func perform(_ work: @escaping @Sendable () -> Void) {
        start(turn { $0.add(work: work) })
    }

    public var busySince: Instant? { queue.withLock { $0.blockedSince } }

    /// Changes the queue, and answers with the turn that may begin by that.
    private func turn(after change: (inout FlushQueue) -> Void) -> FlushQueue.Turn? {
        let now = SystemClock.monotonic()
        return queue.withLock { queue in
            change(&queue)
            return queue.begin(at: now)
        }
    }

    private func start(_ first: FlushQueue.Turn?) {
        guard let first else { return }
        threads.run {
            var next: FlushQueue.Turn? = first
            while let ended = next {
                self.run(ended)
                next = self.turn { $0.end(ended) }
            }
        }
    }

    private func run(_ turn: FlushQueue.Turn) {
        // Told before the turn ends: a failure is heard before a later sync of the same file has succeeded.
        for (request, failure) in zip(turn.requests, group.sync(turn.requests)) {
            let completion = request.completion
            request.loop.post { completion(failure) }
        }
        guard let work = turn.work else { return }
        queue.withLock { $0.workBegins() }
        work()
    }
}
