import Bytes
import ClientRuntime
import Metadata
import Model
import Records
import Testing

@testable import AdminTools
@testable import ClientTools
@testable import StorageTools
@testable import ToolKit

@Suite("Parsing of tool input")
struct ToolInputTests {
    func records(
        _ text: String, inPiecesOf size: Int = 3, _ change: (inout LineFormat) -> Void = { _ in }
    ) throws -> [ProducerRecord] {
        var format = LineFormat()
        change(&format)
        var reader = LineReader(format, topic: "t")
        var found: [ProducerRecord] = []
        let bytes = Array(text.utf8)
        for start in stride(from: 0, to: bytes.count, by: size) {
            let end = min(start + size, bytes.count)
            try reader.read(SharedBytes(bytes[start..<end]), into: &found)
        }
        try reader.finish(into: &found)
        return found
    }

    @Test(arguments: [1, 2, 3, 100])
    func `console producer input is split into lines regardless of the read size`(_ size: Int)
        throws
    {
        let found = try records("one\ntwo\r\n\nthree\r\r\nfour\rlast", inPiecesOf: size)
        #expect(found.map { $0.value?.utf8 } == ["one", "two", "", "three", "", "four", "last"])
    }

    @Test func `an input line is parsed as headers, key and value in that order`() throws {
        let found = try records("a:1,b:2\tk\tv\tw") {
            $0.parsesKey = true
            $0.parsesHeaders = true
        }
        #expect(found[0].headers.map { $0.key.utf8 } == ["a", "b"])
        #expect(found[0].headers.map { $0.value?.utf8 } == ["1", "2"])
        #expect(found[0].key?.utf8 == "k")
        #expect(found[0].value?.utf8 == "v\tw")
    }

    @Test func `a separator of several bytes is found after partial matches`() throws {
        let found = try records("a-b--->c->d\ne-\n->") {
            ($0.parsesKey, $0.keySeparator, $0.ignoresErrors) = (true, "->", true)
        }
        #expect(found.map { $0.key?.utf8 } == ["a-b--", nil, ""])
        #expect(found.map { $0.value?.utf8 } == ["c->d", "e-", ""])
    }

    @Test func `a line without a key separator is rejected with its line number`() {
        do {
            _ = try records("a\tb\nnokey\n") { $0.parsesKey = true }
            Issue.record("a line without a key must be rejected")
        } catch ToolFailure.failed(let reason) {
            #expect(reason == "No key separator found on line number 2: 'nokey'")
        } catch {
            Issue.record("\(error)")
        }
    }

    @Test func `the console producer keeps the records that precede an invalid input line`() throws
    {
        var format = LineFormat()
        format.parsesKey = true
        var reader = LineReader(format, topic: "t")
        var found: [ProducerRecord] = []
        #expect(throws: ToolFailure.self) {
            try reader.read(SharedBytes(utf8: "a\t1\nb\t2\nbad\nc\t3\n"), into: &found)
        }
        #expect(found.map { $0.key?.utf8 } == ["a", "b"])
    }

    @Test func `record headers are split as in Kafka's console producer`() throws {
        func headers(
            _ text: String, ignoringErrors: Bool = false
        ) throws -> [String] {
            try records(text + "\tv") {
                $0.parsesHeaders = true
                $0.ignoresErrors = ignoringErrors
                $0.nullMarker = "NULL"
            }[0].headers.map { "\($0.key.utf8 ?? "?")=\($0.value?.utf8 ?? "-")" }
        }
        #expect(try headers("a:1,") == ["a=1"])
        #expect(try headers(",") == [])
        #expect(try headers("a:1,b:NULL") == ["a=1", "b=-"])
        #expect(try headers("a:1,b,c:3", ignoringErrors: true) == ["a=1", "b=-", "c=3"])
        for bad in ["a:1,b", ",a:1", "", "NULL:1"] {
            #expect(throws: ToolFailure.self, "\(bad)") { try headers(bad) }
        }
    }

    @Test
    func `console producer reader properties set the line format and accept booleans in any case`()
        throws
    {
        func format(_ settings: String...) throws -> LineFormat {
            try LineFormat(
                Arguments(
                    ["--topic", "t"] + settings.map { "--reader-property=\($0)" },
                    flags: ConsoleProducer.flags), .linux())
        }
        let read = try format("parse.key=True", "parse.headers=TRUE ", "ignore.error=true")
        #expect(read.parsesKey && read.parsesHeaders && read.ignoresErrors)
        #expect(try !format("parse.key=yes").parsesKey)
        #expect(try format("key.separator=,").keySeparator == ",")
        #expect(throws: ToolFailure.self) { try format("headers.separator=:") }
        #expect(throws: ToolFailure.self) { try format("null.marker=:") }
    }

    @Test
    func
        `in the console producer, ignore.error allows a missing separator and null.marker means null`()
        throws
    {
        let found = try records("nokey\nk\tNULL\n") {
            $0.parsesKey = true
            $0.ignoresErrors = true
            $0.nullMarker = "NULL"
        }
        #expect(found.map { $0.key?.utf8 } == [nil, "k"])
        #expect(found.map { $0.value?.utf8 } == ["nokey", nil])
    }

    @Test func `--add-config values may contain commas inside brackets`() throws {
        #expect(
            try ConfigCommand.parseAddedConfigs("a=1,b=[x,y], c = 3") == [
                .set("a", "1"), .set("b", "x,y"), .set("c", " 3"),
            ])
        #expect(throws: ToolFailure.self) { try ConfigCommand.parseAddedConfigs("a") }
    }

    @Test
    func
        `kafka-acls --producer and --consumer select ACLs only on the resources that the role needs`()
        throws
    {
        func parts(_ line: String) throws -> [String] {
            let words = line.split(separator: " ").map(String.init)
            let arguments = try Arguments(
                ["--remove", "--allow-principal", "User:bob"] + words, flags: AclCommand.flags)
            return try AclCommandOptions(arguments, "remove").resourceAcls.map { part in
                "\(part.resource.name) \(part.filters.map(\.operation.text))"
            }
        }
        // `--producer` does not affect the group's ACLs.
        #expect(
            try parts("--producer --topic t --group g") == [#"t ["WRITE", "DESCRIBE", "CREATE"]"#])
        #expect(
            try parts("--producer --consumer --topic t --group g --transactional-id x").map {
                $0.prefix(1)
            } == ["t", "g", "x"])
        #expect(try parts("--producer --topic t --cluster").count == 1)
        #expect(try parts("--producer --topic t --idempotent").count == 2)
        #expect(throws: ToolFailure.self) {
            try parts("--consumer --topic t --group g --transactional-id x")
        }
    }

    @Test func `get-offsets filters partitions by topic pattern and partition range`() throws {
        func filter(_ words: String...) throws -> PartitionFilter {
            try PartitionFilter(Arguments(words, flags: GetOffsetsCommand.flags))
        }
        let chosen = try filter("--topic-partitions", "a:0-2,b:5,c,:9-")
        func isWanted(_ topic: Identifier, _ partition: Int32) -> Bool {
            chosen.matches(TopicPartition(topic, partition))
        }
        #expect(isWanted("a", 0) && isWanted("a", 1) && !isWanted("a", 2))
        #expect(isWanted("b", 5) && !isWanted("b", 6))
        #expect(isWanted("c", 77) && isWanted("x", 9) && !isWanted("x", 8))
        #expect(throws: ToolFailure.self) { try filter("--topic-partitions", "a:x") }
        #expect(
            try filter("--topic", "or.*", "--partitions", "1").matches(TopicPartition("orders", 1))
        )
    }

    @Test func `a replica assignment is parsed and an invalid one is rejected`() throws {
        #expect(
            try TopicActions.assignment("0:1,1:2").map { $0.map(\.rawValue) } == [[0, 1], [1, 2]])
        for bad in ["0:0", "0:1,2", "a", "", "0:-1"] {
            #expect(throws: ToolFailure.self) { try TopicActions.assignment(bad) }
        }
    }

    @Test func `a topic pattern must match the whole topic name`() throws {
        let pattern = try TopicPattern("ord.*, pay")
        #expect(pattern.matches("orders") && pattern.matches("pay"))
        #expect(!pattern.matches("payments"))
        #expect(try TopicPattern("a.b").matches("a.b"))
        #expect(throws: ToolFailure.self) { try TopicPattern("(") }
    }

    @Test func `the initial controllers list is parsed and invalid entries are rejected`() throws {
        let id = UUID(high: 5, low: 900).description
        let found = try StorageTool.controllers("2@b:9093:\(id), 1@[::1]:9093:\(id)")
        #expect(found.map(\.id.rawValue) == [1, 2])
        #expect(found[0].host == "::1")
        for bad in ["1@a:9093", "x@a:1:\(id)", "1@:1:\(id)", "1@a:0:\(id)", "1@a:1:short", ","] {
            #expect(throws: ToolFailure.self) { try StorageTool.controllers(bad) }
        }
    }

    @Test func `an initial controller's directory ID may have any value in its unused bits`() throws
    {
        let found = try StorageTool.controllers("1@a:9093:abcdefghijklmnopqrstuv")
        #expect(found.map(\.directoryID.description) == ["abcdefghijklmnopqrstug"])
    }

    @Test func `a kraft.version that contradicts the voter configuration is rejected`() throws {
        func check(_ words: String..., hasStaticVoters: Bool = false) throws {
            try StorageTool.checkQuorumLevel(
                Arguments(words, flags: StorageTool.flags, maxPositionals: 1),
                hasStaticVoters: hasStaticVoters)
        }
        let (static0, dynamic1) = ("--feature=kraft.version=0", "--feature=kraft.version=1")
        try check("--standalone", dynamic1)
        try check("--no-initial-controllers", static0, hasStaticVoters: true)
        try check(static0)
        #expect(throws: ToolFailure.self) { try check("--standalone", static0) }
        #expect(throws: ToolFailure.self) { try check(dynamic1, hasStaticVoters: true) }
        #expect(throws: ToolFailure.self) { try check(dynamic1) }
    }

    @Test func `release names map to metadata.version levels and back`() throws {
        #expect(MetadataVersionName.level("4.3-IV0") == 30)
        #expect(MetadataVersionName.level("4.0") == 25)
        #expect(MetadataVersionName.level("4.0.1") == 25)
        #expect(MetadataVersionName.level("9.9") == nil)
        #expect(MetadataVersionName.text(30) == "4.3-IV0")
        #expect(try FeatureLevels.feature("kraft.version=1").level == 1)
        #expect(throws: ToolFailure.self) { try FeatureLevels.feature("kraft.version") }
    }
}
