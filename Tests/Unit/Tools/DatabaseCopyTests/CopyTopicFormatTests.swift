import ConnectAPI
import ConnectWorker
import ConnectorKit
import IcebergFormat
import IcebergRecords
import Platform
import Ports
import Testing

@testable import DatabaseCopy

@Suite("The names and the records of a copy's topics")
struct CopyTopicFormatTests {
    @Test
    func `different tables get different topics and folders, and a topic leads back to its table`()
    {
        let names = [
            "a", "A", "a_b", "a.b", "b", "b_c", "b.c", "a-5fb", "a~2fb", "a/b", "..", "注文", " ",
            String(repeating: "注", count: 40), String(repeating: "#", count: 40),
        ]
        var (topics, identifiers) = (Set<String>(), Set<String>())
        for schema in names {
            for table in names {
                let topic = SourceTopicName.topic(prefix: "p", schema: schema, table: table)
                let decoded = SourceTopicName.table(ofTopic: topic, prefix: "p")
                #expect(topic.utf8.count <= SourceTopicName.lengthMax)
                #expect([decoded?.schema, decoded?.table] == [schema, table])
                // Kafka treats a dot and an underscore as the same character when it looks for collisions.
                #expect(topics.insert(topic.replacing(".", with: "_")).inserted)
                let identifier = SourceTableNaming.table(schema: schema, table: table)
                #expect(identifiers.insert(identifier.description).inserted)
                #expect(!identifier.description.contains("/") && !identifier.name.hasPrefix("."))
            }
        }
    }

    @Test(arguments: [
        "p", "p.a", "q.a.b", "p.a.b.c", "p.a.-zz", "p.a.-61", "p.a.-ff", "p.-utf8.YQBi",
    ])
    func `a topic that no table can have leads to no table`(topic: String) {
        #expect(SourceTopicName.table(ofTopic: topic, prefix: "p") == nil)
    }

    @Test
    func `another converter reads every kind of value back, and rejects each truncated record`()
        throws
    {
        let files = LinuxFileSystem()
        let directory = try files.createTemporaryDirectory(prefix: "/tmp/martlet-schemas-")
        let fields: [(Schema, Value)] = [
            (.boolean, .boolean(true)), (.int8, .int8(.min)), (.int16, .int16(.max)),
            (.int32, .int32(.min)), (.int64, .int64(.min)), (.float32, .float32(-.infinity)),
            (.float64, .float64(.leastNonzeroMagnitude)), (.string, .string("é\u{0}😀")),
            (.optionalString, .null), (.bytes, .bytes([0, 255])), (.date, .date(-1)),
            (.time, .time(1)), (.timestamp, .timestamp(.max)),
            (.decimal(scale: 2), .decimal(BigDecimal(unscaled: -1250, scale: 2))),
            (.array(of: .optionalInt32), .array([.null, .int32(1)])),
            (.map(keys: .string, values: .optionalString), .map([MapEntry("k", .null)])),
        ]
        var builder = SchemaBuilder(.struct, name: "row")
        for (index, field) in fields.enumerated() { builder.addField("f\(index)", field.0) }
        let row = Struct(builder.build(), values: fields.map(\.1))
        let bytes = try #require(
            try CompactConverter(schemasIn: directory).encode(SchemaAndValue(row), topic: "t"))
        let reader = CompactConverter(schemasIn: directory)
        let decoded = try reader.decode(bytes, topic: "t")
        #expect(decoded.value.struct?.values == row.values)
        #expect(decoded.schema == row.schema.optional())
        for length in bytes.indices {
            #expect(throws: ConnectError.self) {
                try reader.decode(Array(bytes[..<length]), topic: "t")
            }
        }
        try files.removeTree(directory)
    }

    @Test func `each event keeps its own source, whether or not the previous event has the same`()
        throws
    {
        let files = LinuxFileSystem()
        let directory = try files.createTemporaryDirectory(prefix: "/tmp/martlet-schemas-")
        let source = Schema.struct(["table": .string, "lsn": .optionalInt64])
        let envelope = Schema.struct(["source": source, "op": .string]).optional()
        let sources = [("long name", Value.null), ("long name", .int64(1)), ("t", .null)].map {
            Value.struct(Struct(source, values: [.string($0), $1]))
        }
        let (writer, reader) = (
            CompactConverter(schemasIn: directory), CompactConverter(schemasIn: directory)
        )
        for index in [0, 0, 1, 1, 0, 2, 2, 1] {
            let event = SchemaAndValue(Struct(envelope, values: [sources[index], .string("r")]))
            #expect(try reader.decode(writer.encode(event, topic: "t"), topic: "t") == event)
        }
        try files.removeTree(directory)
    }
}
