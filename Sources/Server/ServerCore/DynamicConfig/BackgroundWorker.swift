internal import Ports
internal import Synchronization

/// A thread for occasional blocking work. It starts on first use and runs its tasks in order.
final class BackgroundWorker: Sendable {
    private let files: any FileSystem
    private let directory: String
    private let thread = Mutex<(any Flusher)?>(nil)
    private let pending = Atomic<Int>(0)

    init(_ files: any FileSystem, directory: String) {
        self.files = files
        self.directory = directory
    }

    /// The number of queued or running tasks. Callers use it to limit the queue.
    var pendingCount: Int { pending.load(ordering: .relaxed) }

    func perform(_ work: @escaping @Sendable () -> Void) {
        let flusher = thread.withLock { thread in
            let flusher = thread ?? files.makeFlusher(for: directory)
            thread = flusher
            return flusher
        }
        pending.add(1, ordering: .relaxed)
        flusher.perform { [self] in
            work()
            pending.subtract(1, ordering: .relaxed)
        }
    }
}
