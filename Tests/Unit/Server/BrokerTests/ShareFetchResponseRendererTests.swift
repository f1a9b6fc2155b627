import Bytes
import Model
import Ports
import Shares
import TestSupport
import Testing
import Wire
import WireMessages

@testable import Coordinators
@testable import Replicas

@Suite("ShareFetchResponseRenderer")
struct ShareFetchResponseRendererTests {
    private let topics = [1, 2].map { TopicID(UUID(high: 7, low: $0)) }

    private var partitions: [ShareFetchResponseRenderer.Partition] {
        var acquired = SharePartitionResult()
        acquired.records = [.bytes([1, 2, 3]), .bytes([4, 5])]
        acquired.acquired = [
            AcquiredRecords(3..<7, deliveryCount: 1), AcquiredRecords(8..<9, deliveryCount: 4),
        ]
        let moved = SharePartitionResult(
            rejection: .failure(.notLeaderOrFollower, leader: .init(id: 3, epoch: 6)))
        return [
            .init(key: PartitionKey(topics[0], 0), result: acquired, acknowledgement: .none),
            .init(
                key: PartitionKey(topics[0], 4), result: SharePartitionResult(),
                acknowledgement: .invalidRecordState),
            .init(key: PartitionKey(topics[1], 1), result: moved, acknowledgement: .none),
        ]
    }

    private var model: ShareFetchResponse {
        var response = ShareFetchResponse()
        response.throttleTimeMs = 5
        response.acquisitionLockTimeoutMs = 30_000
        response.responses = topics.map { .init(topicID: $0.uuid, partitions: []) }
        for partition in partitions {
            var entry = ShareFetchResponse.PartitionData()
            entry.partitionIndex = partition.key.partition
            entry.errorCode = partition.result.error
            entry.acknowledgeErrorCode = partition.acknowledgement.rawValue
            entry.currentLeader.leaderID = partition.result.currentLeader?.id.rawValue ?? 0
            entry.currentLeader.leaderEpoch = partition.result.currentLeader?.epoch.rawValue ?? 0
            if !partition.result.acquired.isEmpty {
                entry.records = [1, 2, 3, 4, 5]
                entry.acquiredRecords = [
                    .init(firstOffset: 3, lastOffset: 6, deliveryCount: 1),
                    .init(firstOffset: 8, lastOffset: 8, deliveryCount: 4),
                ]
            }
            response.responses[partition.key.topicID == topics[0] ? 0 : 1].partitions.append(entry)
        }
        response.nodeEndpoints = [.init(nodeID: 3, host: "three", port: 9092, rack: nil)]
        return response
    }

    @Test(arguments: Int16(1)...2)
    func `the optimized ShareFetch encoder produces the same bytes as the generated encoder`(
        version: Int16
    ) throws {
        let pieces = try ShareFetchResponseRenderer.render(
            .init(correlationID: 77, lockTimeout: .seconds(30), throttleTime: .milliseconds(5)),
            partitions,
            nodes: [.init(id: 3, host: "three", port: 9092, rack: nil)])
        var rendered: [UInt8] = []
        for case .bytes(let bytes) in pieces { rendered += bytes.array }
        let expected = try encodeResponse(model, version: version, correlationID: 77)
        #expect(rendered == expected.array)
    }
}
