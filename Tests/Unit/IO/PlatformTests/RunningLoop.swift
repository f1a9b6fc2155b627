@testable import Platform

/// An event loop that runs until this object is deallocated.
final class RunningLoop: Sendable {
    let loop: EpollLoop

    init(isInTeam: Bool = false) throws {
        loop = try EpollLoop(name: "test", sharesThreads: isInTeam)
        try loop.start()
    }

    deinit {
        loop.stop()
        // A task on the loop may release the last reference, and a thread cannot join itself.
        if !loop.isCurrent { loop.join() }
    }

    /// Runs `body` on the loop and waits for its result.
    func run<R: Sendable>(_ body: @escaping @Sendable () -> R) throws -> R {
        let result = BlockingTestQueue<R>()
        loop.post { result.put(body()) }
        return try result.take()
    }
}
