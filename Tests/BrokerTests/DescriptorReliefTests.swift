import Bytes
import LogStorage
import Model
import Ports
import Telemetry
import TestSupport
import Testing

@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

@Suite("File descriptor exhaustion")
struct DescriptorReliefTests {
    private let replica: VirtualReplica
    private var log: PartitionLog { replica.partition.log }

    init() throws { replica = try VirtualReplica(1, ["log.flush.before.ack=false"]) }

    private func produce() throws -> ErrorCode {
        let part = ProducePart(
            index: 0, key: replica.partition.key, records: try VirtualReplica.batch(of: 1, from: 0))
        switch replica.partition.append(part, acknowledgement: .leader, version: 9) {
        case .appended(let outcome, _), .refused(let outcome): return outcome.error
        case .isLarge: return .unknownServerError
        }
    }

    private func fetch(from offset: Offset) -> FetchAnswer {
        let target = FetchTarget(
            key: FetchKey(topic: .name("orders"), partition: 0), fetchOffset: offset,
            maxBytes: 1000, currentLeaderEpoch: .none, lastFetchedEpoch: .none)
        return replica.partition.read(
            target, for: .consumer(readCommitted: false, at: nil), limit: 1000,
            takesOversized: true, isArrival: true)
    }

    @Test(arguments: [
        (0, DescriptorSupply.ample), (16_249, .ample), (16_250, .low), (17_500, .noneForClients),
        (18_125, .noneForConnections), (18_750, .spent), (30_000, .spent),
    ])
    func `the descriptor supply level follows the number of descriptors in use`(
        inUse: Int, supply: DescriptorSupply
    ) {
        #expect(DescriptorSupply(inUse: inUse, limit: 20_000) == supply)
    }

    @Test func `low file descriptors trigger an early checkpoint at most once per second`() throws {
        #expect(try produce() == .none)
        replica.loop.run(.milliseconds(10))
        #expect(log.recoveryPoint == 1)
        replica.disk.descriptorSupply = .low
        for expected: Offset in [3, 3] {
            #expect(try produce() == .none)
            replica.loop.run(.milliseconds(600))
            #expect(log.recoveryPoint == expected)
        }
        #expect(try produce() == .none)
        replica.loop.run(.milliseconds(10))
        #expect(log.recoveryPoint == 5)
    }

    @Test func `with no descriptors left, requests fail retriably except fetches at the log end`()
        throws
    {
        replica.disk.descriptorSupply = .spent
        #expect(try produce() == .kafkaStorageError)
        #expect([0, 1].map { fetch(from: $0).error } == [.kafkaStorageError, .none])
        #expect(replica.shard.context.metrics.descriptorRefusals.value == 2)
        replica.loop.run(.seconds(1))
        replica.disk.descriptorSupply = .noneForConnections
        #expect(try produce() == .none)
        #expect(!fetch(from: 0).records.isEmpty)
    }

    @Test func `retention is deferred while file descriptors are exhausted`() throws {
        try log.roll(now: 0)
        try log.advanceLogStart(to: 1)
        let path = "/data/orders-0/00000000000000000000.log"
        replica.disk.descriptorSupply = .spent
        replica.shard.replicaManager.maintenance.begin(.retention)
        replica.loop.run(.seconds(1))
        #expect(replica.disk.exists(path))
        replica.disk.descriptorSupply = .low
        replica.loop.run(.seconds(1))
        #expect(!replica.disk.exists(path))
    }

    @Test func `releasing descriptors keeps a file open if it still needs a sync`() throws {
        #expect(try produce() == .none)
        log.releaseFiles()
        let ticket = try #require(log.prepareFlush())
        #expect(ticket.files.map(\.path) == ["/data/orders-0/00000000000000000000.log"])
    }
}
