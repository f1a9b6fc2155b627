import Bytes
import InternalRecords
import Model
import Records
import TestSupport
import Testing
import Wire

@testable import ClientCore
@testable import ClientRuntime
@testable import ClientTools
@testable import ToolKit

@Suite("Formatting of coordinator records")
struct CoordinatorRecordTests {
    @Test func `a coordinator record is printed as JSON with its type and version`() throws {
        let record = GroupRecord.consumerGroup(
            ConsumerGroupMetadataKey(groupID: "g"), ConsumerGroupMetadataValue(epoch: 10))
        let (key, value) = try record.framed()
        let read = try CoordinatorRecord(.groups, key: key, value: value)
        #expect(
            read.line == #"{"key":{"type":3,"data":{"groupId":"g"}},"#
                + #""value":{"version":0,"data":{"epoch":10}}}"#)
        let tombstone = try CoordinatorRecord(.groups, key: key, value: nil)
        #expect(tombstone.line == #"{"key":{"type":3,"data":{"groupId":"g"}},"value":null}"#)
    }

    @Test func `the subscriptions in a classic group's metadata record can optionally be decoded`()
        throws
    {
        var subscription = ByteWriter(capacity: 32)
        subscription.int16(0)
        try ConsumerProtocolSubscription(topics: ["t"]).encode(to: &subscription, version: 0)
        var member = GroupMetadataValue.MemberMetadata()
        member.memberID = "m"
        member.subscription = subscription.finish()
        member.assignment = SharedBytes(utf8: "?")
        var group = GroupMetadataValue(protocolType: "consumer")
        group.members = [member, member]
        let (key, value) = try GroupRecord.classicGroup(GroupMetadataKey(group: "g"), group)
            .framed()
        let read = try CoordinatorRecord(
            .groups, key: key, value: value, decodesMemberMetadata: true)
        let members = try #require(read.value).json.split(separator: "[{", maxSplits: 1)[1]
        #expect(
            members.contains(
                #""subscription":{"topics":["t"],"userData":null},"assignment":"Pw=="},{"#))
        #expect(members.hasSuffix(#""assignment":"Pw=="}]}"#))
    }

    @Test func `a coordinator record with an unknown type or a truncated key fails to decode`() {
        #expect(throws: CoordinatorRecord.Failure.self) {
            try CoordinatorRecord(.groups, key: SharedBytes([0x7f, 0xff]), value: nil)
        }
        #expect(throws: CoordinatorRecord.Failure.self) {
            try CoordinatorRecord(.transactions, key: SharedBytes([0]), value: nil)
        }
    }
}

@Suite("Field deserializers")
struct FieldDeserializerTests {
    @Test(
        arguments: [
            (
                "org.apache.kafka.common.serialization.LongDeserializer", [0, 0, 0, 0, 0, 0, 1, 0],
                "256"
            ),
            ("IntegerDeserializer", [0xff, 0xff, 0xff, 0xff], "-1"),
            ("DoubleDeserializer", [0x3f, 0xf8, 0, 0, 0, 0, 0, 0], "1.5"),
            ("BooleanDeserializer", [1], "true"), ("StringDeserializer", [0x61], "a"),
            ("LongDeserializer", [1], nil),
        ] as [(String, [UInt8], String?)])
    func `the console consumer prints a record field according to its deserializer class`(
        _ name: String, _ bytes: [UInt8], _ text: String?
    ) throws {
        #expect(try FieldDeserializer(name).text(of: SharedBytes(bytes)) == text)
    }

    @Test func `an unknown deserializer or formatter class is rejected`() {
        #expect(throws: ToolFailure.self) { try FieldDeserializer("com.example.Avro") }
        #expect(throws: ToolFailure.self) {
            try ConsoleRecordFormat.Formatter("com.example.Pretty")
        }
    }
}
