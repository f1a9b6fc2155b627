import CPlatform
import Model
import Ports
import Synchronization
import Testing

@testable import Platform

@Suite("EpollLoop")
struct EpollLoopTests {
    @Test
    func `an event loop's busy time includes a blocked iteration and stands still during sleep`()
        throws
    {
        let began = SystemClock.monotonic()
        let running = try RunningLoop()
        let loop = running.loop
        let (entered, release) = (BlockingTestQueue<Void>(), BlockingTestQueue<Void>())
        loop.post {
            entered.put(())
            #expect(throws: Never.self) { try release.take() }
        }
        try entered.take()
        let blocked = loop.clock
        while loop.clock - blocked < .milliseconds(2) {}
        let busy = loop.busyTime
        #expect(busy >= .milliseconds(2) && busy <= loop.clock - began)
        release.put(())
        var previous = Duration.zero
        while previous != loop.busyTime, loop.clock - began < .seconds(60) {
            previous = loop.busyTime
        }
        #expect(previous == loop.busyTime)
    }

    @Test func `the event loop runs tasks from many threads in per-thread order`() throws {
        let running = try RunningLoop()
        let loop = running.loop
        let threads = 8
        let posts = 5_000
        let seen = Mutex([[Int]](repeating: [], count: threads))
        let done = BlockingTestQueue<Void>()
        for thread in 0..<threads {
            try SystemThread(name: "poster") {
                for index in 0..<posts {
                    loop.post {
                        seen.withLock { $0[thread].append(index) }
                        if index == posts - 1 { done.put(()) }
                    }
                }
            }.detach()
        }
        _ = try done.take(threads)
        #expect(seen.withLock { $0 } == [[Int]](repeating: Array(0..<posts), count: threads))
    }

    @Test
    func `an event loop's cached time stays fixed within an iteration while the clock advances`()
        throws
    {
        let running = try RunningLoop()
        let loop = running.loop
        let hasPassed = try running.run {
            let (turn, moment) = (loop.now, loop.clock)
            while loop.clock == moment {}
            return loop.now == turn && loop.clock > turn
        }
        #expect(hasPassed)
    }

    @Test func `a sleeping event loop wakes up for every posted task`() throws {
        let running = try RunningLoop()
        for index in 0..<2_000 { #expect(try running.run { index } == index) }
    }

    @Test func `batched and immediate tasks from another event loop run in posting order`() throws {
        let (sender, receiver) = (try RunningLoop(), try RunningLoop())
        let loop = receiver.loop
        for round in 0..<500 {
            let received = BlockingTestQueue<Int>()
            sender.loop.post {
                for index in 0..<10 {
                    if index == round % 20 {
                        loop.post { received.put(index) }
                    } else {
                        loop.postCoalesced { received.put(index) }
                    }
                }
            }
            #expect(try received.take(10) == Array(0..<10))
        }
    }

    /// The test posts tasks both before and after the event loop drains its task queue.
    @Test func `the event loop runs tasks that it posts to itself in any phase of an iteration`()
        throws
    {
        let running = try RunningLoop()
        let (loop, received) = (running.loop, BlockingTestQueue<Int>())
        let descriptor = try OwnedDescriptor(opening: martlet_eventfd())
        let raw = descriptor.raw
        final class Source: EventSource {
            let body: () -> Void
            init(_ body: @escaping () -> Void) { self.body = body }
            func ready(_ readiness: Readiness) { body() }
            func loopStopped() {}
        }
        loop.post {
            let source = Source {
                loop.post { received.put(1) }
                loop.postCoalesced { received.put(2) }
                loop.atEndOfIteration { loop.post { received.put(3) } }
            }
            do { _ = try loop.watch(raw, source) } catch { received.put(-1) }
        }
        for _ in 0..<200 {
            _ = martlet_eventfd_signal(raw)
            #expect(try received.take(3) == [1, 2, 3])
        }
        withExtendedLifetime(descriptor) {}
    }

    @Test
    func `a batched task wakes an event loop when posted by a plain thread or by a stopping loop`()
        throws
    {
        let receiver = try RunningLoop()
        let loop = receiver.loop
        let received = BlockingTestQueue<Int>()
        loop.postCoalesced { received.put(1) }
        #expect(try received.take() == 1)
        let sender = try EpollLoop(name: "leaving")
        sender.post {
            sender.stop()
            loop.postCoalesced { received.put(2) }
        }
        try sender.start()
        sender.join()
        #expect(try received.take() == 2)
    }

    @Test func `isCurrent is true only on the thread that runs the event loop`() throws {
        let running = try RunningLoop()
        let loop = running.loop
        #expect(!loop.isCurrent)
        #expect(try running.run { loop.isCurrent })
    }

    @Test func `tasks posted before the event loop starts run after it starts`() throws {
        let loop = try EpollLoop(name: "late")
        let done = BlockingTestQueue<Int>()
        loop.post { done.put(1) }
        try loop.start()
        #expect(try done.take() == 1)
        loop.stop()
        loop.join()
    }

    @Test func `timers fire in deadline order, ties in scheduling order, and never if canceled`()
        throws
    {
        let running = try RunningLoop()
        let loop = running.loop
        let fired = BlockingTestQueue<Int>()
        loop.post {
            let now = loop.now
            loop.scheduleTimer(at: now + .milliseconds(30)) { fired.put(4) }
            loop.scheduleTimer(at: now + .milliseconds(10)) { fired.put(2) }
            loop.scheduleTimer(at: now + .milliseconds(10)) { fired.put(3) }
            let lost = loop.scheduleTimer(at: now + .milliseconds(5)) { fired.put(-1) }
            loop.scheduleTimer(at: now) { fired.put(1) }
            loop.scheduleTimer(at: .distantFuture) { fired.put(-2) }
            loop.cancelTimer(lost)
            loop.cancelTimer(lost)
        }
        #expect(try fired.take(4) == [1, 2, 3, 4])
    }

    @Test func `a timer never fires before its deadline`() throws {
        let running = try RunningLoop()
        let loop = running.loop
        let fired = BlockingTestQueue<Duration>()
        for length in [1, 300, 1_000, 2_500] {
            loop.post {
                let deadline = SystemClock.monotonic() + .microseconds(length)
                loop.scheduleTimer(at: deadline) { fired.put(loop.now - deadline) }
            }
        }
        for late in try fired.take(4) { #expect(late >= .zero) }
    }

    @Test func `end-of-iteration tasks run once, after the posted tasks of that iteration`() throws
    {
        let running = try RunningLoop()
        let loop = running.loop
        let order = BlockingTestQueue<String>()
        try running.run {
            // Both tasks are queued before the next iteration starts.
            loop.post {
                loop.atEndOfIteration {
                    order.put("end")
                    loop.atEndOfIteration { order.put("end of the end") }
                }
                order.put("first")
            }
            loop.post { order.put("second") }
        }
        #expect(try order.take(4) == ["first", "second", "end", "end of the end"])
    }

    @Test func `an end-of-iteration task that reschedules itself does not starve the event loop`()
        throws
    {
        let running = try RunningLoop()
        let loop = running.loop
        let rounds = AtomicCounter()
        @Sendable func again() {
            rounds.add()
            loop.atEndOfIteration { again() }
        }
        loop.post { loop.atEndOfIteration { again() } }
        for _ in 0..<10 { _ = try running.run { 0 } }
        #expect(rounds.value > 10)
    }

    @Test func `the event loop's current time does not change during a task`() throws {
        let running = try RunningLoop()
        let loop = running.loop
        let (a, b, wall) = try running.run {
            let a = loop.now
            while SystemClock.monotonic() < a + .milliseconds(1) {}
            return (a, loop.now, loop.wallTime)
        }
        #expect(a == b)
        #expect(wall.rawValue > 1_700_000_000_000)
    }

    @Test func `stopping the event loop releases the closures of pending timers`() throws {
        final class DeinitProbe: Sendable {
            let released: BlockingTestQueue<Int>
            let number: Int
            init(_ released: BlockingTestQueue<Int>, _ number: Int) {
                (self.released, self.number) = (released, number)
            }
            deinit { released.put(number) }
        }
        let released = BlockingTestQueue<Int>()
        let loop = try EpollLoop(name: "short")
        try loop.start()
        loop.post {
            let timed = DeinitProbe(released, 1)
            loop.scheduleTimer(at: .distantFuture) { _ = timed.number }
        }
        loop.stop()
        loop.join()
        #expect(try released.take() == 1)
    }

    @Test
    func `a nested iteration after a long callback runs the pending tasks with the current time`()
        throws
    {
        let running = try RunningLoop()
        let loop = running.loop
        let elapsed = BlockingTestQueue<Duration>()
        loop.post {
            loop.scheduleTimer(at: loop.now) {
                let start = loop.now
                loop.atEndOfIteration { elapsed.put(loop.now - start) }
                while loop.clock - start < .milliseconds(20) {}
                EpollLoop.runNestedIteration(waitingAtMost: .zero)
            }
        }
        #expect(try elapsed.take() >= .milliseconds(20))
    }

    @Test func `scheduling a timer from outside the event loop traps`() async {
        await #expect(processExitsWith: .failure) {
            let loop = try EpollLoop(name: "strict")
            try loop.start()
            loop.scheduleTimer(at: .zero) {}
        }
    }
}
