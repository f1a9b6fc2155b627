import Bytes
import ClientRuntime
import Model
import Testing

@testable import AdminTools
@testable import ClientTools
@testable import ToolKit

@Suite("Client quotas in the configs tool")
struct QuotaConfigsTests {
    private func subject(_ words: String...) throws -> [String]? {
        try QuotaConfigs.parseEntity(Arguments(words, flags: ConfigCommand.flags)).map { subject in
            subject.map { "\($0.row.plural) \($0.name ?? "*")" }
        }
    }

    @Test func `the configs tool pairs quota entity names with entity types in argument order`()
        throws
    {
        #expect(
            try subject(
                "--entity-type", "users", "--entity-name", "ann", "--entity-type", "clients",
                "--entity-default") == ["users ann", "clients "])
        #expect(
            try subject(
                "--entity-type", "users", "--entity-default", "--entity-type", "clients",
                "--entity-name", "c") == ["users ", "clients c"])
        #expect(try subject("--user", "ann", "--client-defaults") == ["users ann", "clients "])
        #expect(try subject("--entity-type", "clients") == ["clients *"])
        #expect(try subject("--ip", "10.0.0.1") == ["ips 10.0.0.1"])
        #expect(try subject("--topic", "t") == nil)
    }

    @Test func `incompatible quota entity options are rejected`() {
        #expect(throws: ToolFailure.self) { try subject("--user", "a", "--ip", "10.0.0.1") }
        #expect(throws: ToolFailure.self) { try subject("--user", "a", "--topic", "t") }
        #expect(throws: ToolFailure.self) { try subject("--user", "a", "--user-defaults") }
        #expect(throws: ToolFailure.self) {
            try subject("--entity-type", "users", "--entity-name", "a", "--entity-name", "b")
        }
    }

    @Test func `quotas are described in Kafka's format`() {
        let line = QuotaConfigs.line(
            [QuotaEntityComponent(.clientID, nil), QuotaEntityComponent(.user, "ann")],
            [("consumer_byte_rate", 10_485_760), ("producer_byte_rate", 1024)])
        #expect(
            line
                == "Quota configs for user-principal 'ann', the default client-id are "
                + "consumer_byte_rate=1.048576E7, producer_byte_rate=1024.0")
    }

    @Test func `a quota value must be a number`() throws {
        let limits = try QuotaConfigs.limits([.set("a", "1.5"), .delete("b")])
        #expect(limits.map(\.0) == ["a", "b"] && limits.map(\.1) == [1.5, nil])
        #expect(throws: ToolFailure.self) { try QuotaConfigs.limits([.set("a", "x")]) }
    }

    @Test func `doubles are formatted as Java formats them`() {
        let cases: [(Double, String)] = [
            (0, "0.0"), (200, "200.0"), (0.5, "0.5"), (9_999_999, "9999999.0"),
            (10_000_000, "1.0E7"), (-12_345_678, "-1.2345678E7"), (1e20, "1.0E20"),
            (0.001, "0.001"), (0.00025, "2.5E-4"), (1.5e-7, "1.5E-7"),
        ]
        for (value, text) in cases { #expect(TextFormatting.javaDoubleString(value) == text) }
    }
}

@Suite("Record keys of producer-perf-test")
struct PerfKeyGeneratorTests {
    private func keys(_ words: String...) throws -> [String?] {
        let needed = ["--topic", "t", "--num-records", "1", "--throughput", "-1"]
        var keys = try PerfKeyGenerator(Arguments(needed + words, flags: ProducerPerfTest.flags))
        return (0..<5).map { keys.key(of: $0)?.utf8 }
    }

    @Test
    func
        `producer-perf-test generates null, sequential or seeded random keys as its options specify`()
        throws
    {
        #expect(try keys() == [nil, nil, nil, nil, nil])
        #expect(try keys("--record-key-range", "2") == ["0", "1", "0", "1", "0"])
        let random = ["--record-key-range", "1000", "--key-distribution", "random"]
        let first = try keys(random[0], random[1], random[2], random[3], "--random-seed", "1")
        #expect(
            try keys(random[0], random[1], random[2], random[3], "--random-seed", "1") == first)
        #expect(
            try keys(random[0], random[1], random[2], random[3], "--random-seed", "2") != first)
        #expect(throws: ToolFailure.self) { try keys("--key-distribution", "range") }
        #expect(throws: ToolFailure.self) {
            try keys("--record-key-range", "2", "--key-distribution", "normal")
        }
    }
}
