import Parquet
import Testing

@testable import IcebergFormat

@Suite struct PartitioningTests {
    @Test func `hashes equal the examples of the specification`() {
        let uuid: [UInt8] = [
            0xf7, 0x9c, 0x3e, 0x09, 0x67, 0x7c, 0x4b, 0xbd, 0xa4, 0x79, 0x3f, 0x34, 0x9c, 0xb7,
            0x85, 0xe7,
        ]
        let examples: [(ParquetValue, Int32)] = [
            (.int32(34), 2_017_239_379), (.int64(34), 2_017_239_379),
            (.bytes([0x05, 0x8c]), -500_754_589), (.int32(17_486), -653_330_422),
            (.int64(81_068_000_000), -662_762_989), (.int64(1_510_871_468_000_000), -2_047_944_441),
            (.string("iceberg"), 1_210_000_089), (.bytes(uuid), 1_488_055_340),
            (.bytes([0, 1, 2, 3]), -188_683_207),
        ]
        for (value, hash) in examples { #expect(PartitionTransform.hash(value) == hash) }
    }

    @Test func `transforms round negative values down and truncate by code point`() throws {
        for transform in [PartitionTransform.year, .month, .day, .hour] {
            #expect(try transform.apply(to: .int64(-1), of: .timestamp) == .int32(-1))
        }
        #expect(try PartitionTransform.month.apply(to: .int32(17_486), of: .date) == .int32(574))
        #expect(
            try PartitionTransform.bucket(16).apply(to: .int32(17_486), of: .date) == .int32(10))
        #expect(try PartitionTransform.truncate(10).apply(to: .int32(-1), of: .int) == .int32(-10))
        #expect(
            try PartitionTransform.truncate(1).apply(to: .string("e\u{301}"), of: .string)
                == .string("e"))
        let price = try PartitionTransform.truncate(50).apply(
            to: .bytes([0x04, 0x29]), of: .decimal(precision: 9, scale: 2))
        #expect(price == .bytes([0x04, 0x1a]))
    }

    @Test func `a partition value that overflows is an error`() {
        #expect(throws: IcebergError.self) {
            try PartitionTransform.hour.apply(to: .int64(.max), of: .timestamp)
        }
        #expect(throws: IcebergError.self) {
            try PartitionTransform.truncate(10).apply(to: .int32(.min), of: .int)
        }
    }

    @Test func `a row with a nested source gets an escaped partition path`() throws {
        let spec = try PartitionSpec(
            partitionBy: "bucket(id, 16), hours(at),price , address.city",
            schema: SampleTable.schema)
        let partitioner = try Partitioner(spec: spec, schema: SampleTable.schema)
        func path(address: ParquetValue) throws -> String {
            let row = [.int32(34), .int64(1_510_871_468_000_000), .bytes([0xfe]), address]
            return partitioner.path(of: try partitioner.partition(of: row))
        }
        let prefix = "id_bucket=3/at_hour=2017-11-16-22/price=-0.02/address.city="
        #expect(try path(address: .group([.string("a/ö b")])) == prefix + "a%2F%C3%B6+b")
        #expect(try path(address: .null) == prefix + "null")
        #expect(
            try path(address: .group([.string(String(repeating: "ö", count: 999))])).count < 255)
    }

    @Test(arguments: [
        "missing", "day(id)", "bucket(id, 0)", "bucket(id)", "week(at)", "id,id", "address",
    ])
    func `an invalid partition-by setting is rejected`(text: String) {
        #expect(throws: IcebergError.self) {
            try PartitionSpec(partitionBy: text, schema: SampleTable.schema)
        }
    }

    @Test func `partition tuples compare strings by bytes and numbers by bits`() {
        let values: [ParquetValue] = [
            .string("é"), .string("e\u{301}"), .double(0), .double(-0.0), .double(.nan),
            .double(-.nan),
        ]
        #expect(Set(values.map { PartitionTuple([$0]) }).count == 5)
    }

    @Test func `bounds are compared by value also after a promotion`() throws {
        func compare(_ left: ParquetValue, _ right: ParquetValue, _ type: IcebergType) throws
            -> Int?
        {
            SingleValue.compare(
                try #require(SingleValue.encode(left)), try #require(SingleValue.encode(right)),
                as: type)
        }
        #expect(try compare(.int32(-1), .int64(1), .long) == -1)
        #expect(try compare(.float(1.5), .double(1.5), .double) == 0)
        #expect(try compare(.double(-1), .double(-2), .double) == 1)
        #expect(try compare(.double(.nan), .double(0), .double) == nil)
        #expect(
            try compare(.bytes([0xff]), .bytes([0, 0x80]), .decimal(precision: 9, scale: 0)) == -1)
        #expect(try compare(.string("é"), .string("e\u{301}"), .string) == 1)
        #expect([1, 2, 3, 9, 10, 18, 38].map(IcebergType.decimalLength) == [1, 1, 2, 4, 5, 8, 16])
    }
}
