import MartletStreams
import MartletStreamsTesting
import Testing

func addCities(
    to builder: StreamsBuilder, lookUpCity: @escaping @Sendable (String) async throws -> String
) {
    let options = AsyncOptions(maxConcurrency: 64, timeout: .seconds(1))
    builder.stream("addresses", key: Serde<String>.string, value: Serde<String>.string)
        .mapValuesAsync(options, named: "look-up-city") { _, address -> String? in
            guard let address else { return nil }  // A tombstone stays a tombstone.
            return try await lookUpCity(address)
        }
        .to("cities", value: .string)
}

@Test func `the example adds a city to each address and keeps tombstones`() async throws {
    let builder = StreamsBuilder()
    addCities(to: builder) { address in address == "10 Downing Street" ? "London" : "unknown" }
    let driver = try TopologyTestDriver(builder.build())
    let addresses = driver.input("addresses", key: .string, value: .string)
    try addresses.pipe(key: "ada", value: "10 Downing Street")
    try addresses.pipe(key: "ada", value: nil)
    try await driver.completeAsyncCalls()
    let cities = driver.output("cities", key: .string, value: .string)
    #expect(try cities.readValues() == ["London", nil])
}
