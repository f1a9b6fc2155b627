import LogStorage
import Model
import TestSupport
import Testing

@testable import Coordinators
@testable import Replicas

@Suite("Coordinator commit waits")
struct DeferredEventQueueTests {
    @Test
    func `the controller's write timeout grows after a slow commit and resets after fast commits`()
        throws
    {
        let replica = try VirtualReplica(1)
        let queue = DeferredEventQueue(
            CoordinatorLog(replica.partition, epoch: 0), on: replica.loop, writeTimeout: .seconds(5)
        )
        func write(syncTime: Duration) throws -> ErrorCode? {
            replica.flushers[0].latency = syncTime
            try replica.append()
            let end = replica.partition.log.logEndOffset
            var outcome: ErrorCode?
            queue.wait(for: end) { outcome = $0 }
            replica.loop.run(.seconds(60)) { replica.partition.highWatermark >= end }
            queue.highWatermarkMoved()
            replica.loop.run(.milliseconds(1))
            return outcome
        }
        var outcomes: [ErrorCode?] = []
        for seconds in [7, 7, 7, 0, 0, 7] {
            outcomes.append(try write(syncTime: .seconds(seconds)))
        }
        let (success, timeout) = (ErrorCode.none, ErrorCode.coordinatorNotAvailable)
        let expected: [ErrorCode?] = [timeout, success, success, success, success, timeout]
        #expect(outcomes == expected)
    }
}
