import Bytes
import Compression
import Model
import Records
import TestSupport
import Testing

@testable import Replicas

@Suite("Cost estimate of a partition in a Produce request")
struct ProducePartTests {
    private func weight(of records: SharedBytes) -> Int {
        PartitionProduceRequest(index: 0, key: PartitionKey(.zero, 0), records: records).weight
    }

    @Test(arguments: [(CompressionCodec.none, 1), (.gzip, 64), (.zstd, 64)])
    func `the estimated processing cost of a compressed batch is 64 times its size`(
        codec: CompressionCodec, factor: Int
    ) throws {
        var options = RecordBatchBuilder.Options()
        options.compression = codec
        options.isTransactional = true
        var builder = RecordBatchBuilder(options)
        builder.append(timestamp: 0, key: nil, value: [1, 2, 3])
        let records = try builder.finish()
        #expect(weight(of: records) == records.count * factor)
    }

    @Test
    func `the estimated processing cost of produce data shorter than a batch header is its size`() {
        #expect(weight(of: [7, 7, 7]) == 3)
    }
}
