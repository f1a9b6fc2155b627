import Bytes
import LogStorage
import Model
import Ports
import TestSupport
import Testing

@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

/// All sizes in this suite are those of a real broker, divided by `VirtualTieredBroker.scale`.
@Suite("The downloads of a consumer of remote records")
struct RemoteDownloadTests {
    struct Consumer: Sendable {
        let partitionCount: Int
        let batchBytes: Int
        let fetchBytes: Int
        /// The time between two fetches.
        let pause: Duration
        /// True if a partition that has returned records moves to the end of the request, as in a fetch session.
        var hasSession = true
    }

    private static let scale = VirtualTieredBroker.scale
    private static let consumers = [1, 12, 200].flatMap { count in
        [
            Consumer(
                partitionCount: count, batchBytes: 100_000, fetchBytes: 1 << 20, pause: .seconds(3)),
            Consumer(partitionCount: count, batchBytes: 40_000, fetchBytes: 2 << 20, pause: .zero),
            Consumer(
                partitionCount: count, batchBytes: 1_000_000, fetchBytes: 50 << 20,
                pause: .seconds(1)),
            Consumer(
                partitionCount: count, batchBytes: 16_000, fetchBytes: 1 << 20,
                pause: .milliseconds(50),
                hasSession: false),
        ]
    }

    /// Reads until `volume` bytes are delivered or all partitions have ended. Calls `check` with the delivered bytes
    /// after each fetch, and returns the offset that each partition has reached.
    private func consume(
        _ broker: VirtualTieredBroker, as consumer: Consumer, batchSize: Int, volume: Int,
        check: (Int) -> Void
    ) throws -> [Offset] {
        var positions = broker.partitions.indices.map { (partition: $0, offset: Offset.zero) }
        var delivered = 0
        while delivered < volume {
            let results = broker.fetch(positions, maxBytes: consumer.fetchBytes / Self.scale)
            let received = results.reduce(0) { $0 + $1.recordBytes }
            try #require(received > 0, "a fetch has stalled after \(delivered) bytes")
            for index in positions.indices {
                positions[index].offset =
                    positions[index].offset + Int64(results[index].recordBytes / batchSize)
            }
            if consumer.hasSession {
                let (idle, served) = (
                    results.indices.filter { results[$0].recordBytes == 0 },
                    results.indices.filter { results[$0].recordBytes > 0 }
                )
                positions = (idle + served).map { positions[$0] }
            }
            delivered += received
            broker.loop.run(consumer.pause + .microseconds(1))
            check(delivered)
        }
        return positions.map(\.offset)
    }

    private func segments(count: Int, batchCount: Int, of consumer: Consumer) throws
        -> [[SharedBytes]]
    {
        try (0..<count).map { segment in
            try (0..<batchCount).map {
                try VirtualTieredBroker.batch(
                    at: segment * batchCount + $0, size: consumer.batchBytes / Self.scale)
            }
        }
    }

    @Test(arguments: consumers)
    func
        `a consumer that stops at any point has caused at most 1.3 downloaded bytes per delivered byte`(
            consumer: Consumer
        ) throws
    {
        // The ratio cannot hold for the first records, because a download of one batch is always allowed.
        let warmUp = (5_000_000 + 12 * consumer.batchBytes) / Self.scale
        let segments = try segments(
            count: 3, batchCount: 8_000_000 / consumer.batchBytes, of: consumer)
        let broker = try VirtualTieredBroker(
            partitionCount: consumer.partitionCount, segments: segments)
        // The manifests are not scaled, so only the other downloads count.
        let manifestBytes =
            consumer.partitionCount * (broker.store.objects["0.rsm-manifest"]?.count ?? 0)
        let unscaledBytes = manifestBytes - manifestBytes / Self.scale
        var worst = 0.0
        _ = try consume(
            broker, as: consumer, batchSize: segments[0][0].count,
            volume: warmUp + 4_000_000 / Self.scale
        ) { delivered in
            guard delivered >= warmUp else { return }
            worst = max(
                worst, Double(broker.store.downloadedBytes - unscaledBytes) / Double(delivered))
        }
        #expect((1...1.3).contains(worst))
    }

    @Test
    func `a fast consumer reads 200 partitions to their ends, and downloads each byte once`() throws
    {
        let consumer = Consumer(
            partitionCount: 200, batchBytes: 100_000, fetchBytes: 50 << 20, pause: .zero)
        let segments = try segments(count: 1, batchCount: 2, of: consumer)
        let broker = try VirtualTieredBroker(partitionCount: 200, segments: segments)
        let (volume, start) = (200 * 2 * segments[0][0].count, broker.loop.now)
        let ends = try consume(
            broker, as: consumer, batchSize: segments[0][0].count, volume: volume
        ) { _ in }
        #expect(ends.allSatisfy { $0 == 2 })
        #expect(broker.store.downloadedBytes < volume + volume / 20)
        // One request after another would take 30 ms for each of the 400 batches.
        #expect(broker.loop.now - start < .seconds(2))
    }
}

@Suite("The verification of remote segments by a broker")
struct RemoteVerificationTests {
    private func makeBroker(hasLocalCopies: Bool) throws -> VirtualTieredBroker {
        try VirtualTieredBroker(
            partitionCount: 1,
            segments: (0..<4).map { [try VirtualTieredBroker.batch(at: $0, size: 100)] },
            hasLocalCopies: hasLocalCopies)
    }

    /// Fills the disk, and returns the local log start offset after the broker has tried to free space for a while.
    private func localStartOnFullDisk(of broker: VirtualTieredBroker) -> Offset {
        broker.directory.markFull()
        for _ in 0..<20 {
            broker.shard.replicaManager.remoteLogs?.applyLocalRetention(to: broker.partitions[0])
            broker.loop.run(.seconds(1))
        }
        return broker.partitions[0].log.logStartOffset
    }

    private func flipBit(in object: String, of broker: VirtualTieredBroker) throws {
        var bytes = try #require(broker.store.objects[object]).array
        bytes[bytes.count - 5] ^= 1
        broker.store.objects[object] = SharedBytes(bytes)
    }

    @Test
    func
        `a replica on a full disk deletes no segment while the store cannot verify the remote copy`()
        throws
    {
        let outages: [ObjectStorageError.Kind?] = [
            nil, .unavailable, .noSuchBucket, .noSuchKey, .accessDenied, .missingCredentials,
            .rejected,
        ]
        let starts = try outages.map { outage in
            let broker = try makeBroker(hasLocalCopies: true)
            broker.store.outage = outage
            return localStartOnFullDisk(of: broker).rawValue
        }
        #expect(starts == [4, 0, 0, 0, 0, 0, 0])
    }

    @Test func `a local segment stays if a bit of its remote copy has flipped after the upload`()
        throws
    {
        let broker = try makeBroker(hasLocalCopies: true)
        try flipBit(in: "2.log", of: broker)
        #expect(localStartOnFullDisk(of: broker) == 2)
        #expect(broker.shard.replicaManager.remoteLogs?.uploadedEnd(of: broker.partitions[0]) == 2)
    }

    @Test
    func `a local segment stays if an intact remote segment has other records at its offsets`()
        throws
    {
        let broker = try makeBroker(hasLocalCopies: true)
        broker.store.objects["2.log"] = try VirtualTieredBroker.batch(
            at: 2, size: 100, filledWith: 8)
        #expect(localStartOnFullDisk(of: broker) == 2)
        #expect(broker.shard.replicaManager.remoteLogs?.uploadedEnd(of: broker.partitions[0]) == 2)
    }

    @Test
    func `a flipped bit in a local batch does not make the intact remote copy count as different`()
        throws
    {
        for position in [7, 11, 15, 18, 26, 60, 100] as [Int64] {
            let broker = try makeBroker(hasLocalCopies: true)
            let file = try broker.shard.context.node.world.fileSystem.open(
                "/data/orders-0/00000000000000000002.log", .readWrite)
            try file.write(
                [SharedBytes([try file.read(at: position, count: 1)[0] ^ 1])], at: position)
            #expect(localStartOnFullDisk(of: broker) == 4, "byte \(position)")
        }
    }

    @Test(arguments: ["missing-object", "corrupt-object"])
    func `damage that a read has found is reported after a restart, until the object is restored`(
        cause: String
    )
        throws
    {
        let broker = try makeBroker(hasLocalCopies: false)
        func reportedCause() -> String? {
            broker.loop.run(.seconds(1))
            return broker.shard.replicaManager.remoteLogs?.status(of: broker.partitions[0])?
                .readFailure?.cause.name
        }
        let intact = broker.store.objects["2.log"]
        try flipBit(in: "2.log", of: broker)
        if cause == "missing-object" { broker.store.objects["2.log"] = nil }
        #expect(broker.fetch([(0, 2)], maxBytes: 1_000).map(\.error) == [.kafkaStorageError])
        var causes = [reportedCause()]
        _ = broker.fetch([(0, 0)], maxBytes: 1_000)
        causes.append(reportedCause())
        broker.restartTieredStorage()
        causes.append(reportedCause())
        broker.store.objects["2.log"] = intact
        broker.restartTieredStorage()
        #expect(causes + [reportedCause()] == [cause, cause, cause, nil])
    }
}
