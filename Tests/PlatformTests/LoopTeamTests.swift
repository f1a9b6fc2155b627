import Model
import Ports
import Synchronization
import Testing

@testable import Platform

@Suite("EpollLoop teams")
struct LoopTeamTests {
    private let (first, second): (RunningLoop, RunningLoop)

    init() throws {
        (first, second) = (try RunningLoop(isInTeam: true), try RunningLoop(isInTeam: true))
    }

    /// Posts `body` from the first loop to the second. Returns its result and whether the first loop's thread ran it.
    private func ask<R: Sendable>(_ body: @escaping @Sendable () -> R) throws -> (
        R, wasHelped: Bool
    ) {
        let (loop, came) = (second.loop, Inbox<(R, Bool)>())
        first.loop.post {
            let thread = SystemThread.currentID
            loop.postGathered { came.put((body(), SystemThread.currentID == thread)) }
        }
        return try came.take()
    }

    /// Repeats `ask` until the first loop's thread runs `body`, which happens once the second loop is asleep.
    private func askSleeping<R: Sendable>(_ body: @escaping @Sendable () -> R) throws -> R {
        for _ in 0..<10_000 {
            let (answer, wasHelped) = try ask(body)
            if wasHelped { return answer }
        }
        throw Inbox<R>.NothingCame()
    }

    @Test func `a task for a sleeping loop runs on the sender's thread as the target loop`() throws
    {
        let (helper, helped) = (first.loop, second.loop)
        #expect(try askSleeping { helped.isCurrent && !helper.isCurrent })
        #expect(try first.run { helper.isCurrent && !helped.isCurrent })
        #expect(try second.run { helped.isCurrent && !helper.isCurrent })
    }

    @Test func `a timer scheduled from another loop's thread wakes the owning loop's thread`()
        throws
    {
        let (loop, fired) = (second.loop, Inbox<Duration>())
        for _ in 0..<20 {
            try askSleeping {
                let deadline = loop.now + .milliseconds(2)
                loop.arm(at: deadline) { fired.put(loop.now - deadline) }
            }
            #expect(try fired.take() >= .zero)
        }
    }

    @Test func `a loop exits when its stop request runs on another loop's thread`() throws {
        let loop = second.loop
        try askSleeping {}
        _ = try ask { loop.stop() }
        loop.join()
        // No other loop runs tasks for the stopped loop.
        let came = Inbox<Int>()
        first.loop.post {
            loop.postGathered { came.put(1) }
            first.loop.post { came.put(2) }
        }
        #expect(try came.take() == 2)
    }

    @Test func `an event loop without thread sharing never runs on another loop's thread`() throws {
        let loner = try RunningLoop()
        for (asking, asked) in [(first.loop, loner.loop), (loner.loop, first.loop)] {
            let came = Inbox<Bool>()
            for _ in 0..<500 {
                asking.post {
                    let thread = SystemThread.currentID
                    asked.postGathered { came.put(SystemThread.currentID == thread) }
                }
                #expect(try !came.take())
            }
        }
    }

    @Test func `event loops that share threads run serially and lose no tasks`() throws {
        /// A counter that only its own loop accesses, without a lock.
        final class Count: @unchecked Sendable { var value = 0 }
        let loops = try [first, second, RunningLoop(isInTeam: true), RunningLoop(isInTeam: true)]
        let counts = loops.map { _ in Count() }
        let done = Inbox<Int>()
        let (chains, steps) = (32, 2_000)
        @Sendable func step(_ chain: Int, _ left: Int, _ chance: PRNG) {
            var chance = chance
            let next = chance.below(loops.count)
            let isUrgent = chance.below(4) == 0
            let work: @Sendable () -> Void = { [chance] in
                counts[next].value += 1
                if left == 0 { done.put(chain) } else { step(chain, left - 1, chance) }
            }
            let loop = loops[next].loop
            if isUrgent { loop.post(work) } else { loop.postGathered(work) }
        }
        for chain in 0..<chains { step(chain, steps - 1, PRNG(seed: UInt64(chain))) }
        #expect(try done.take(chains).sorted() == Array(0..<chains))
        let sum = try zip(loops, counts).map { loop, count in try loop.run { count.value } }.reduce(
            0, +)
        #expect(sum == chains * steps)
    }
}
