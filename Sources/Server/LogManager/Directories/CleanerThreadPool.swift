package import Model
internal import Ports
internal import Synchronization

/// The threads of one log directory that compact and scrub logs (`log.cleaner.threads`, decision 0510). A
/// thread starts on its first use. Usable from any thread.
///
/// Each compaction or scrub is a job that consists of blocking steps. The pool runs the steps of different logs
/// in parallel, and gives two ordering guarantees:
///
/// - The steps of one log run in order, even if the number of threads changes. An aborted job therefore removes its
///   `.cleaned` files before the next job creates files with the same names.
/// - A step starts after the work that the directory's background thread has already queued, such as the removal of
///   segment files. A compaction therefore cannot drop a tombstone while the removal of a segment with the key's old
///   value is still pending.
///
/// The threads' queues need no size limit, because each job has one step in flight, and each event loop runs few jobs
/// at a time.
package final class CleanerThreadPool: Sendable {
    private struct State {
        /// The threads that have been started. Compactions and scrubs run on these threads in small steps, and
        /// `stepCount` is the number of steps that are queued or running on a thread.
        var threads: [(flusher: any Flusher, stepCount: Int)] = []
        /// For each log with queued or running work, the thread that does the work and the number of unfinished work
        /// items. The key has the topic name instead of the topic ID, because a recreated topic uses the same file
        /// paths as the deleted topic.
        var logs: [TopicPartition: (thread: Int, stepCount: Int)] = [:]

        /// Returns the index of the least busy thread among the first `threadCount` threads. Returns nil if no thread
        /// is idle and fewer than `threadCount` threads exist, in which case the caller should start another thread.
        func leastBusyThread(threadCount: Int) -> Int? {
            let best = threads.indices.prefix(threadCount).min {
                threads[$0].stepCount < threads[$1].stepCount
            }
            guard let best, threads[best].stepCount == 0 || threads.count >= threadCount else {
                return nil
            }
            return best
        }
    }

    private let background: any Flusher
    private let makeThread: @Sendable () -> any Flusher
    private let state = Mutex(State())

    init(after background: any Flusher, makeThread: @escaping @Sendable () -> any Flusher) {
        self.background = background
        self.makeThread = makeThread
    }

    /// Runs one blocking step of a compaction or a scrub of the log `name` on a thread of the pool.
    ///
    /// - Parameter threadCount: The current value of `log.cleaner.threads`.
    package func perform(
        for name: TopicPartition, threadCount: Int, _ step: @escaping @Sendable () -> Void
    ) {
        background.perform { [self] in
            assignThread(to: name, threadCount: threadCount).perform { [self] in
                step()
                stepEnded(of: name)
            }
        }
    }

    /// Returns the cleaner thread that will run the next unit of work for the log `name`, and creates that thread if
    /// necessary.
    ///
    /// Creating a thread opens the log directory, which can block. Call this method only on the `background` thread.
    private func assignThread(to name: TopicPartition, threadCount: Int) -> any Flusher {
        state.withLock { state in
            let index =
                state.logs[name]?.thread ?? state.leastBusyThread(threadCount: threadCount)
                ?? state.threads.count
            if index == state.threads.count { state.threads.append((makeThread(), 0)) }
            state.threads[index].stepCount += 1
            state.logs[name, default: (index, 0)].stepCount += 1
            return state.threads[index].flusher
        }
    }

    private func stepEnded(of name: TopicPartition) {
        state.withLock { state in
            guard let (thread, stepCount) = state.logs[name] else {
                preconditionFailure("a log with a running step must have a thread")
            }
            state.threads[thread].stepCount -= 1
            state.logs[name] = stepCount > 1 ? (thread, stepCount - 1) : nil
        }
    }
}
