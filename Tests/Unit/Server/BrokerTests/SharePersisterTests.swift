import Model
import Ports
import Shares
import TestSupport
import Testing
import WireMessages

@testable import Coordinators
@testable import LogManager
@testable import RequestDispatch
@testable import ServerCore

@Suite("SharePersister")
struct SharePersisterTests {
    private typealias Request = DeleteShareGroupStateRequest

    /// Creates a shard that has no cluster metadata.
    private func begin(_ loop: VirtualLoop) throws -> Shard {
        Shard(
            index: 0, loop: loop, node: try Node(on: loop),
            storage: BrokerStorage(directories: []))
    }

    private func request(_ partitions: [Int32]) -> Request {
        Request(
            groupID: "g",
            topics: [
                .init(
                    topicID: UUID(high: 1, low: 2),
                    partitions: partitions.map(Request.PartitionData.init))
            ])
    }

    @Test func `a timed-out share state request fails each partition as coordinator unavailable`()
        throws
    {
        let loop = VirtualLoop()
        let shard = try begin(loop)
        var responses: [DeleteShareGroupStateResponse] = []
        shard.coordinatorManager.sharePersister.send(request([3, 1])) { responses.append($0) }
        loop.run(.seconds(29))
        #expect(responses.isEmpty)
        loop.run(.minutes(1))
        let results = responses.flatMap(\.results)
        #expect(results.map(\.topicID) == [UUID(high: 1, low: 2)])
        #expect(results.flatMap(\.partitions).map(\.partition) == [3, 1])
        #expect(
            results.flatMap(\.partitions).map(\.errorCode)
                == [.coordinatorNotAvailable, .coordinatorNotAvailable])
        #expect(shard.coordinatorManager.sharePersister.waitingCount == 0)
    }

    @Test
    func
        `the share coordinator can store one state batch for every in-flight record of a partition`()
    {
        #expect(SharePartition.inFlightRecordsMax <= ShareCoordinatorShard.batchesMax)
    }

    @Test func `a share state request completes immediately if it is empty or the queue is full`()
        throws
    {
        let loop = VirtualLoop()
        let shard = try begin(loop)
        var responseCount = 0
        shard.coordinatorManager.sharePersister.send(request([])) {
            #expect($0.results.isEmpty)
            responseCount += 1
        }
        #expect(responseCount == 1)
        for _ in 0..<SharePersister.waitingMax {
            shard.coordinatorManager.sharePersister.send(request([0])) { _ in responseCount += 1 }
        }
        #expect(responseCount == 1)
        shard.coordinatorManager.sharePersister.send(request([0])) {
            #expect($0.results[0].partitions[0].errorCode == .coordinatorNotAvailable)
            responseCount += 1
        }
        #expect(responseCount == 2)
    }
}
