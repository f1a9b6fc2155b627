import Bytes
import InternalRecords
import Model
import Testing
import TextFormats
import Wire
import WireMessages

private func bytes<M: WireMessage>(_ message: M, _ version: Int16) throws -> [UInt8] {
    var writer = ByteWriter()
    try message.encode(to: &writer, version: version)
    return writer.finish().array
}

@Suite("Encoding rules")
struct EncodingRulesTests {
    @Test
    func `encoding rejects a non-default value for a field that the API version does not have`() {
        let replica = FetchRequest(replicaState: .init(replicaID: 3))
        #expect(throws: EncodeError.fieldNotInVersion("FetchRequest.ReplicaState", 14)) {
            _ = try bytes(replica, 14)
        }
        let old = FetchRequest(replicaID: 3)
        #expect(throws: EncodeError.fieldNotInVersion("FetchRequest.ReplicaId", 15)) {
            _ = try bytes(old, 15)
        }
    }

    @Test func `encoding drops an ignorable field that the API version does not have`() throws {
        #expect(try bytes(FetchRequest(rackID: "r"), 10) == bytes(FetchRequest(), 10))
    }

    @Test func `encoding rejects null for a field that is not nullable in that API version`() {
        #expect(throws: EncodeError.unexpectedNull("MetadataRequest.Topics")) {
            _ = try bytes(MetadataRequest(topics: nil), 0)
        }
    }

    @Test func `encoding rejects a string longer than 32767 bytes`() {
        let name = String(repeating: "x", count: 32_768)
        for version in [Int16(1), 12] {
            let request = MetadataRequest(topics: [.init(name: Identifier(name))])
            #expect(
                throws: EncodeError.stringTooLong(
                    "MetadataRequest.MetadataRequestTopic.Name", 32_768)
            ) { _ = try bytes(request, version) }
        }
    }

    @Test func `encoding truncates an error message that exceeds the string limit`() throws {
        let message = "x" + String(repeating: "é", count: 20_000)
        var reader = ByteReader(
            SharedBytes(try bytes(FindCoordinatorResponse(errorMessage: message), 3)))
        let decoded = try FindCoordinatorResponse(from: &reader, version: 3)
        #expect(decoded.errorMessage == "x" + String(repeating: "é", count: 16_383))
    }

    @Test
    func `decoding rejects a string that exceeds 32767 bytes once its invalid UTF-8 is replaced`()
        throws
    {
        func decode(invalidBytes count: Int) throws -> String? {
            var writer = ByteWriter()
            writer.int16(Int16(count))
            writer.bytes([UInt8](repeating: 0xff, count: count))
            var reader = ByteReader(writer.finish())
            return try reader.nullableString(flexible: false)
        }
        #expect(try decode(invalidBytes: 10_922)?.utf8.count == 32_766)
        #expect(throws: DecodeError.invalidLength(32_769)) { try decode(invalidBytes: 10_923) }
    }

    @Test func `unknown tagged fields are encoded in ascending tag order`() throws {
        var header = ResponseHeader(correlationID: 1)
        header.unknownTaggedFields = [.init(tag: 9, data: [7]), .init(tag: 2, data: [])]
        #expect(try bytes(header, 1) == [0, 0, 0, 1, 2, 2, 0, 9, 1, 7])
        #expect(throws: EncodeError.taggedFieldsNotInVersion(0)) { _ = try bytes(header, 0) }
        header.unknownTaggedFields.append(.init(tag: 2, data: []))
        #expect(throws: EncodeError.duplicateTag(2)) { _ = try bytes(header, 1) }
    }

    @Test func `known and unknown tagged fields are merged in tag order`() throws {
        var request = FetchRequest(clusterID: "c")
        request.unknownTaggedFields = [.init(tag: 5, data: [1])]
        let encoded = try bytes(request, 12)
        #expect(encoded.suffix(8) == [2, 0, 2, 2, 0x63, 5, 1, 1])
        var reader = ByteReader(SharedBytes(encoded))
        #expect(try FetchRequest(from: &reader, version: 12) == request)
    }
}

@Suite("Decoding rules")
struct DecodingRulesTests {
    @Test func `any negative length prefix decodes as null`() throws {
        var reader = ByteReader([0xff, 0xff, 0xff, 0xf0, 0])
        #expect(try MetadataRequest(from: &reader, version: 1).topics == nil)
    }

    @Test func `invalid UTF-8 decodes to the replacement character`() throws {
        var reader = ByteReader([0, 0, 0, 1, 0, 2, 0x61, 0xff])
        let topics = try MetadataRequest(from: &reader, version: 0).topics
        #expect(topics?.first?.name == "a\u{FFFD}")
    }

    @Test func `decoding rejects a known tagged field whose declared size is wrong`() {
        var reader = ByteReader([
            0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1,
            1, 0, 9, 2, 0x63, 0, 0, 0, 0, 0, 0, 0, 0,
        ])
        #expect(throws: DecodeError.invalidLength(9)) {
            _ = try FetchRequest(from: &reader, version: 12)
        }
    }

    @Test func `decoding rejects a string longer than 32767 bytes`() {
        var writer = ByteWriter()
        writer.unsignedVarint(40_001)
        writer.zeros(50_000)
        var reader = ByteReader(writer.finish())
        #expect(throws: DecodeError.invalidLength(40_000)) {
            _ = try reader.nullableString(flexible: true)
        }
    }
}

@Suite("Metadata record framing")
struct MetadataRecordTests {
    private let topic = MetadataRecord.topic(
        TopicRecord(name: "t", topicID: UUID(high: 0, low: 1)))

    @Test func `a metadata record is prefixed with its frame version, type and version`() throws {
        let framed = try topic.framed()
        #expect(framed.array == [1, 2, 0, 2, 0x74] + [UInt8](repeating: 0, count: 15) + [1, 0])
        #expect(try MetadataRecord(framed: framed) == topic)
        #expect(topic.type == 2)
        #expect(topic.typeName == "TOPIC_RECORD")
    }

    @Test func `a metadata record with a bad version, type or trailing bytes is rejected`() throws {
        let framed = try topic.framed().array
        #expect(throws: DecodeError.invalidValue("frame version of a metadata record")) {
            _ = try MetadataRecord(framed: SharedBytes([2] + framed.dropFirst()))
        }
        #expect(throws: DecodeError.invalidValue("metadata record type 99")) {
            _ = try MetadataRecord(framed: [1, 99, 0])
        }
        #expect(throws: DecodeError.trailingBytes(1)) {
            _ = try MetadataRecord(framed: SharedBytes(framed + [0]))
        }
        #expect(throws: EncodeError.unsupportedVersion(1)) { _ = try topic.framed(version: 1) }
    }

    @Test func `a metadata record prints as the same JSON as in Kafka's dump tools`() {
        var json = JSONWriter()
        MetadataRecord.partitionChange(
            PartitionChangeRecord(
                partitionID: 1, topicID: UUID(high: 0, low: 1), isr: [1, 2], leader: 3)
        ).writeJSON(to: &json, version: 2)
        #expect(
            json.text == """
                {"partitionId":1,"topicId":"AAAAAAAAAAAAAAAAAAAAAQ","isr":[1,2],"leader":3}
                """)
    }
}
