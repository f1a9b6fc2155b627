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
struct FileDescriptorLimiterTests {
    private let replica: VirtualReplica
    private var log: PartitionLog { replica.partition.log }

    init() throws { replica = try VirtualReplica(1, ["log.flush.before.ack=false"]) }

    private func produce() throws -> ErrorCode {
        let part = PartitionProduceRequest(
            index: 0, key: replica.partition.key, records: try VirtualReplica.batch(of: 1, from: 0))
        switch replica.partition.append(part, acknowledgement: .leader, version: 9) {
        case .appended(let outcome, _), .rejected(let outcome): return outcome.error
        case .needsBackgroundValidation, .needsSchemaRefresh:
            return .unknownServerError
        }
    }

    private func fetch(from offset: Offset) -> FetchPartitionResult {
        let target = FetchPartitionParams(
            key: FetchKey(topic: .name("orders"), partition: 0), fetchOffset: offset,
            maxBytes: 1000, currentLeaderEpoch: .none, lastFetchedEpoch: .none)
        return replica.partition.read(
            target, for: .consumer(readCommitted: false, at: nil), limit: 1000,
            allowsOversizedBatch: true, isFirstRead: true)
    }

    @Test(arguments: [
        (0, FileDescriptorPressure.ample), (16_249, .ample), (16_250, .low),
        (17_500, .rejectingClients),
        (18_125, .rejectingAllConnections), (18_750, .exhausted), (30_000, .exhausted),
    ])
    func `file descriptor pressure rises with the number of descriptors in use`(
        inUse: Int, supply: FileDescriptorPressure
    ) {
        #expect(FileDescriptorPressure(inUse: inUse, limit: 20_000) == supply)
    }

    @Test
    func `a shortage of file descriptors triggers an early checkpoint at most once per second`()
        throws
    {
        #expect(try produce() == .none)
        replica.loop.run(.milliseconds(10))
        #expect(log.recoveryPoint == 1)
        replica.disk.descriptorPressure = .low
        for expected: Offset in [3, 3] {
            #expect(try produce() == .none)
            replica.loop.run(.milliseconds(600))
            #expect(log.recoveryPoint == expected)
        }
        #expect(try produce() == .none)
        replica.loop.run(.milliseconds(10))
        #expect(log.recoveryPoint == 5)
    }

    @Test
    func
        `with no free file descriptors, requests get a retriable error except fetches at the log end`()
        throws
    {
        replica.disk.descriptorPressure = .exhausted
        #expect(try produce() == .kafkaStorageError)
        #expect([0, 1].map { fetch(from: $0).error } == [.kafkaStorageError, .none])
        #expect(replica.shard.context.metrics.descriptorRejections.value == 2)
        replica.loop.run(.seconds(1))
        replica.disk.descriptorPressure = .rejectingAllConnections
        #expect(try produce() == .none)
        #expect(!fetch(from: 0).records.isEmpty)
    }

    @Test func `retention is deferred while file descriptors are exhausted`() throws {
        try log.roll(now: 0)
        try log.advanceLogStart(to: 1)
        let path = "/data/orders-0/00000000000000000000.log"
        replica.disk.descriptorPressure = .exhausted
        replica.shard.replicaManager.maintenance.begin(.retention)
        replica.loop.run(.seconds(1))
        #expect(replica.disk.exists(path))
        replica.disk.descriptorPressure = .low
        replica.loop.run(.seconds(1))
        #expect(!replica.disk.exists(path))
    }

    @Test func `retention retries with backoff while file descriptors are exhausted`() throws {
        try log.roll(now: 0)
        try log.advanceLogStart(to: 1)
        replica.disk.descriptorPressure = .exhausted
        replica.shard.replicaManager.maintenance.begin(.retention)
        replica.loop.run(.seconds(30))
        #expect(replica.shard.context.metrics.descriptorRejections.value < 100)
        replica.disk.descriptorPressure = .low
        replica.loop.run(.milliseconds(500))
        #expect(!replica.disk.exists("/data/orders-0/00000000000000000000.log"))
    }

    @Test func `closing files to free descriptors keeps a file open if it still needs an fsync`()
        throws
    {
        #expect(try produce() == .none)
        log.releaseFiles()
        let ticket = try #require(log.prepareFlush())
        #expect(ticket.files.map(\.path) == ["/data/orders-0/00000000000000000000.log"])
    }
}
