import Model
import Ports
import Shares
import TestSupport
import Testing

@testable import Coordinators
@testable import LogManager
@testable import RequestDispatch
@testable import ServerCore

@Suite("Delayed share fetches of a partition")
struct ShareFetchWaitersTests {
    private func watch() throws -> ShareFetchWatch {
        let loop = VirtualLoop()
        let shard = Shard(
            index: 0, loop: loop, node: try Node(on: loop),
            storage: BrokerStorage(directories: []))
        let member = ShareSessionKey(group: "g", id: "m")
        let params = ShareFetchParams(
            member: member,
            options: ShareAcquireParams(member: "m", recordsMax: 1, isStrict: false, batchSize: 1),
            minBytes: 1, maxBytes: 1, deadline: loop.now)
        let operation = ShareFetchOperation(homeShard: shard.shares, params: params, []) { _ in }
        return ShareFetchWatch(operation: LoopBound(operation, on: loop), round: 1)
    }

    @Test func `delayed share fetches wake in order and only after the partition has changed`()
        throws
    {
        var queue = ShareFetchWaiters()
        let (first, second, third) = (try watch(), try watch(), try watch())
        queue.add(first, seenChangeCount: 1)
        queue.add(second, seenChangeCount: 1)
        queue.add(third, seenChangeCount: 2)
        #expect(queue.next(after: 1) == nil)
        #expect(queue.next(after: 2) === first)
        second.cancel()
        #expect(queue.next(after: 2) == nil, "The third fetch has already seen change 2.")
        #expect(queue.next(after: 3) === third)
        #expect(queue.isEmpty)
    }

    @Test func `cancelled share fetches are removed from the wait queue`() throws {
        var queue = ShareFetchWaiters()
        let watch = try watch()
        watch.cancel()
        for _ in 0..<1000 { queue.add(watch, seenChangeCount: 0) }
        #expect(queue.next(after: 1) == nil)
        #expect(queue.isEmpty)
    }
}
