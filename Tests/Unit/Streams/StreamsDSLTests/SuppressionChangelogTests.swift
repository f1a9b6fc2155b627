import Serialization
import StreamsCore
import Testing

@testable import StreamsDSL

@Suite struct SuppressionChangelogTests {
    private static func sized(_ bytes: [UInt8]) -> [UInt8] {
        [0, 0, 0, UInt8(bytes.count)] + bytes
    }
    private static func long(_ value: UInt8) -> [UInt8] { [0, 0, 0, 0, 0, 0, 0, value] }
    private static let null: [UInt8] = [255, 255, 255, 255]

    /// A record context with timestamp 5, offset 6, topic `t` and partition 0. Old releases write -1 for no headers.
    private static let context = [long(5), long(6), sized([116]), [0, 0, 0, 0], null].flatMap { $0 }
    /// The old value 1 and the new value 2.
    private static let change = sized([1]) + sized([2])
    private static let version3 = [context, sized([3]), change, long(9)].flatMap { $0 }

    private func decode(_ parts: [UInt8]..., version: UInt8?) throws -> BufferedRecord {
        try BufferedRecord(
            changelogValue: parts.flatMap { $0 }, timestamp: 77,
            headers: version.map { [RecordHeader(key: "v", value: [$0])] } ?? [])
    }

    private func expect(_ record: BufferedRecord, prior: UInt8, timestamp: Int64) {
        #expect([record.prior, record.old, record.new] == [[prior], [1], [2]])
        #expect([record.bufferTime, record.context.timestamp] == [9, timestamp])
    }

    @Test func `version 0 takes its timestamp from the changelog record`() throws {
        expect(try decode(Self.long(9), Self.change, version: nil), prior: 1, timestamp: 77)
    }

    @Test func `version 1 uses the old value as the prior value`() throws {
        let record = try decode(Self.long(9), Self.context, Self.sized(Self.change), version: 1)
        expect(record, prior: 1, timestamp: 5)
        #expect(record.context.topic == "t")
    }

    @Test func `version 2 has the prior value after the change`() throws {
        let record = try decode(
            Self.context, Self.sized(Self.change), Self.sized([3]), Self.long(9), version: 2)
        expect(record, prior: 3, timestamp: 5)
    }

    @Test(arguments: [2, 3] as [UInt8])
    func `the current layout is also read with the header of version 2`(version: UInt8) throws {
        expect(try decode(Self.version3, version: version), prior: 3, timestamp: 5)
    }

    @Test func `a null old value and a tombstone stay null`() throws {
        let record = try decode(Self.long(9), Self.null, Self.null, version: nil)
        #expect([record.prior, record.old, record.new] == [nil, nil, nil])
    }

    @Test func `an unknown version and a truncated value are errors`() {
        #expect(throws: SerializationError.self) { try decode(Self.version3, version: 4) }
        #expect(throws: SerializationError.self) {
            try decode(Self.long(9), Self.sized([1]), version: nil)
        }
    }
}
