import Bytes
import Model
import RemoteLogMetadata
import Testing

@Suite("Remote log metadata records")
struct RemoteLogMetadataCacheTests {
    /// A record that Apache Kafka 4.3 wrote for the offsets 0 to 99 of `my-orders-0`.
    private let kafkaRecord = bytes(
        "0100000a6d792d6f7264657273959eafbe66a34d62830544d5e92400b5000000000033e831fffdc141c5a402d3f982ffecb1"
            + "000000000000000000000000000000006300000001000000000000000500000000000000060200000000000000000000"
            + "00000000001388000001000101")

    private static func bytes(_ hex: String) -> SharedBytes {
        let digits = hex.compactMap(\.hexDigitValue)
        return SharedBytes(
            stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) }
        )
    }

    @Test func `Kafka's segment record is decoded, and encoded to the same bytes`() throws {
        let event = try #require(try RemoteLogEvent(decoding: kafkaRecord))
        guard case .added(let segment) = event.change else {
            Issue.record("the record must add a segment")
            return
        }
        #expect(event.topic == "my-orders")
        #expect(segment.offsets == range(0..<100))
        #expect(segment.size == 5_000)
        #expect(!segment.hasTransactionIndex)
        #expect(try event.encoded(by: BrokerID(1), at: Timestamp(6)) == kafkaRecord)
    }

    @Test func `a truncated record and a record with trailing bytes are rejected`() {
        for value in (0..<kafkaRecord.count).map({ kafkaRecord[0..<$0] }) + [
            SharedBytes(kafkaRecord.array + [0])
        ] {
            #expect(throws: DecodeError.self) { try RemoteLogEvent(decoding: value) }
        }
    }

    @Test
    func `the partitioning key is Java's hash of the low half, the high half and the partition`() {
        let key = PartitionKey(TopicID(UUID(high: 0x5_0000_0001, low: 2)), 7)
        let expected: Int32 = ((31 + 2) * 31 + 4) * 31 + 7
        #expect(RemoteLogMetadataTopic.partitioningKey(of: key).integer(at: 0) == expected)
    }

    @Test func `a copy that finishes after its deletion has started stays deleted`() {
        var bucket = Bucket()
        let id = bucket.add(0..<10, state: .deleteStarted)
        let isApplied = bucket.update(id, to: .copyFinished)
        #expect(!isApplied)
        #expect(bucket.list.state(of: id) == .deleteStarted)
    }

    @Test func `a finished deletion removes its segment from any place in the list`() {
        var bucket = Bucket()
        var ids = (0..<9).map { bucket.add($0 * 10..<$0 * 10 + 10) }
        for index in [2, 0, 5, 0, 0, 1, 0] {
            bucket.update(ids[index], to: .deleteStarted)
            bucket.update(ids.remove(at: index), to: .deleteFinished)
            #expect(bucket.list.segments.map(\.id) == ids)
        }
        #expect(bucket.log(local: 90..<90).part(at: Offset(85))?.segment.id == ids.last)
    }

    @Test func `a segment takes 64 bytes in the cache, so a million segments take 64 MB`() {
        #expect(MemoryLayout<RemoteSegmentMetadata>.stride <= 64)
    }
}
