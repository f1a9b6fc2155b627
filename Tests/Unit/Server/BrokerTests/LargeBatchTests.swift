import Bytes
import Compression
import Model
import Ports
import Records
import TestSupport
import Testing

@testable import Replicas
@testable import RequestDispatch

@Suite("Batches with a large uncompressed size")
struct LargeBatchTests {
    private final class ProduceResults {
        var offsets: [String: Offset] = [:]
        var errors: [String: ErrorCode] = [:]
    }

    private let replica: VirtualReplica
    private let results = ProduceResults()

    init() throws { replica = try VirtualReplica(0) }

    private func batch(of size: Int) throws -> SharedBytes {
        var options = RecordBatchBuilder.Options()
        options.compression = .gzip
        var builder = RecordBatchBuilder(options)
        builder.append(
            timestamp: replica.loop.wallTime, key: nil,
            value: SharedBytes([UInt8](repeating: 0, count: size)))
        return try builder.finish()
    }

    private func produce(_ name: String, _ records: SharedBytes) {
        let results = results
        let operation = ProduceOperation(partCount: 1) { outcomes in
            results.offsets[name] = outcomes[0].baseOffset
            results.errors[name] = outcomes[0].error
        }
        replica.shard.appender.produce(
            ShardProduceRequest(
                parts: [
                    PartitionProduceRequest(index: 0, key: replica.partition.key, records: records)
                ],
                acknowledgement: .none, version: 9, deadline: replica.loop.now + .seconds(30),
                operation: LoopBound(operation, on: replica.loop)))
    }

    @Test func `a large batch is validated off the event loop and keeps its append order`() throws {
        let large = OffloadedValidationQueue.inlineDecompressedBytesMax * 2
        produce("small", try batch(of: 10))
        produce("large", try batch(of: large))
        produce("behind", try batch(of: 10))
        produce("larger", try batch(of: large * 2))
        produce("last", try batch(of: 10))
        #expect(results.offsets == ["small": 0])
        replica.loop.run(.seconds(1))
        #expect(results.offsets == ["small": 0, "large": 1, "behind": 2, "larger": 3, "last": 4])
    }

    @Test func `an invalid large batch is rejected without affecting the next batch`() throws {
        var bytes = try batch(of: OffloadedValidationQueue.inlineDecompressedBytesMax * 2).array
        // The CRC covers the record count, so the test recomputes it to imitate a producer that miscounts.
        bytes[60] = 2
        bytes[26] = 1
        let wrong = SharedBytes(bytes)
        let sum = wrong.crc32c(21..<bytes.count)
        for place in 0..<4 {
            bytes[17 + place] = UInt8(truncatingIfNeeded: sum >> (24 - 8 * UInt32(place)))
        }
        produce("wrong", SharedBytes(bytes))
        produce("behind", try batch(of: 10))
        replica.loop.run(.seconds(1))
        #expect(results.errors == ["wrong": .invalidRecord, "behind": .none])
        #expect(results.offsets["behind"] == 0)
    }
}
