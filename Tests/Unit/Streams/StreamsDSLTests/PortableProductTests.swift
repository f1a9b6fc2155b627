import MartletStreamsDSL
import MartletStreamsTesting
import Testing

/// This file imports only the two products that do not need Linux.
@Suite struct PortableProductTests {
    private func makeDriver(pattern: String) throws -> TopologyTestDriver {
        let builder = StreamsBuilder()
        builder.stream(.pattern(pattern), key: Serde<String>.string, value: Serde<[Int]>.json())
            .to("out")
        return try TopologyTestDriver(builder.build())
    }

    @Test func `a source pattern must match the whole name of a topic`() throws {
        let driver = try makeDriver(pattern: #"in|in-\d+"#)
        try driver.input("in-12", key: .string, value: .json()).pipe(value: [1])
        #expect(throws: (any Error).self) {
            try driver.input("in-12x", key: .string, value: .json()).pipe(value: [2])
        }
        #expect(try driver.output("out", key: .string, value: .string).readValues() == ["[1]"])
    }

    @Test func `an invalid source pattern is an error that names the pattern`() {
        let error = #expect(throws: TopologyError.self) {
            try makeDriver(pattern: "in(").input("in", key: .string, value: .json()).pipe(value: [1]
            )
        }
        #expect(String(describing: error).contains("in( is not valid"))
    }
}
