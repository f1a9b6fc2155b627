import Model
import Ports
import Synchronization
import Testing

@testable import Platform

@Suite("Event loops that share threads")
struct EventLoopThreadSharingTests {
    private let (first, second): (RunningLoop, RunningLoop)

    init() throws {
        (first, second) = (try RunningLoop(isInTeam: true), try RunningLoop(isInTeam: true))
    }

    /// Posts `body` from the first loop to the second. Returns its result and whether the first loop's thread ran it.
    private func runOnSecondLoop<R: Sendable>(_ body: @escaping @Sendable () -> R) throws -> (
        R, wasHelped: Bool
    ) {
        let (loop, received) = (second.loop, BlockingTestQueue<(R, Bool)>())
        first.loop.post {
            let thread = SystemThread.currentID
            loop.postCoalesced { received.put((body(), SystemThread.currentID == thread)) }
        }
        return try received.take()
    }

    /// Repeats `runOnSecondLoop` until the first loop's thread runs `body`, which happens once the second loop is
    /// asleep.
    private func runOnSleepingLoop<R: Sendable>(_ body: @escaping @Sendable () -> R) throws -> R {
        for _ in 0..<10_000 {
            let (result, wasHelped) = try runOnSecondLoop(body)
            if wasHelped { return result }
        }
        throw BlockingTestQueue<R>.TimedOut()
    }

    @Test
    func `with thread sharing, a busy event loop's thread runs a task posted to a sleeping loop`()
        throws
    {
        let (helper, helped) = (first.loop, second.loop)
        #expect(try runOnSleepingLoop { helped.isCurrent && !helper.isCurrent })
        #expect(try first.run { helper.isCurrent && !helped.isCurrent })
        #expect(try second.run { helped.isCurrent && !helper.isCurrent })
    }

    @Test
    func
        `a timer scheduled on another event loop's thread wakes the thread of the timer's own loop`()
        throws
    {
        let (loop, fired) = (second.loop, BlockingTestQueue<Duration>())
        for _ in 0..<20 {
            try runOnSleepingLoop {
                let deadline = loop.now + .milliseconds(2)
                loop.scheduleTimer(at: deadline) { fired.put(loop.now - deadline) }
            }
            #expect(try fired.take() >= .zero)
        }
    }

    @Test func `an event loop exits even if its stop request runs on another event loop's thread`()
        throws
    {
        let loop = second.loop
        try runOnSleepingLoop {}
        _ = try runOnSecondLoop { loop.stop() }
        loop.join()
        // No other loop runs tasks for the stopped loop.
        let received = BlockingTestQueue<Int>()
        first.loop.post {
            loop.postCoalesced { received.put(1) }
            first.loop.post { received.put(2) }
        }
        #expect(try received.take() == 2)
    }

    @Test func `an event loop without thread sharing never runs on another loop's thread`() throws {
        let loner = try RunningLoop()
        for (sender, target) in [(first.loop, loner.loop), (loner.loop, first.loop)] {
            let received = BlockingTestQueue<Bool>()
            for _ in 0..<500 {
                sender.post {
                    let thread = SystemThread.currentID
                    target.postCoalesced { received.put(SystemThread.currentID == thread) }
                }
                #expect(try !received.take())
            }
        }
    }

    @Test func `event loops that share threads each run their tasks serially and lose none`() throws
    {
        /// A counter that only its own loop accesses, without a lock.
        final class Count: @unchecked Sendable { var value = 0 }
        let loops = try [first, second, RunningLoop(isInTeam: true), RunningLoop(isInTeam: true)]
        let counts = loops.map { _ in Count() }
        let done = BlockingTestQueue<Int>()
        let (chains, steps) = (32, 2_000)
        @Sendable func step(_ chain: Int, _ left: Int, _ random: PRNG) {
            var random = random
            let next = random.nextInt(loops.count)
            let isUrgent = random.nextInt(4) == 0
            let work: @Sendable () -> Void = { [random] in
                counts[next].value += 1
                if left == 0 { done.put(chain) } else { step(chain, left - 1, random) }
            }
            let loop = loops[next].loop
            if isUrgent { loop.post(work) } else { loop.postCoalesced(work) }
        }
        for chain in 0..<chains { step(chain, steps - 1, PRNG(seed: UInt64(chain))) }
        #expect(try done.take(chains).sorted() == Array(0..<chains))
        let sum = try zip(loops, counts).map { loop, count in try loop.run { count.value } }.reduce(
            0, +)
        #expect(sum == chains * steps)
    }
}
