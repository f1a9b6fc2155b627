// ClientScenarios NAME [PROPERTY=VALUE...]: runs one scenario through MartletClient's public API against a real
// cluster. The files test_swift_client.py in Tests/Integration/Clients and Tests/Interop start this program.

import MartletClient

let scenarios: [String: @Sendable (Scenario) async throws -> Void] = [
    "roundTrip": { try await $0.roundTrip() },
    "backpressure": { try await $0.backpressure() },
    "commits": { try await $0.commits() },
    "slowConsumer": { try await $0.slowConsumer() },
    "recreatedTopic": { try await $0.recreatedTopic() },
    "pollIntervalExceeded": { try await $0.pollIntervalExceeded() },
    "monitoring": { try await $0.monitoring() },
    "interceptors": { try await $0.interceptors() },
    "rebalances": { try await $0.rebalances() },
    "transactions": { try await $0.transactions() },
    "shareGroup": { try await $0.shareGroup() },
    "admin": { try await $0.admin() },
    "operations": { try await $0.operations() },
    "repeatedStop": { try await $0.repeatedStop() },
    "badInput": { try await $0.badInput() },
    "cancellation": { try await $0.cancellation() },
    "unreachable": { try await $0.unreachable() },
    "security": { try await $0.security() },
    "hostProcess": { try await $0.hostProcess() },
]

let name = CommandLine.arguments[1]
var properties = ["auto.offset.reset": "earliest"]
for argument in CommandLine.arguments.dropFirst(2) {
    let parts = argument.split(separator: "=", maxSplits: 1)
    properties[String(parts[0])] = String(parts[1])
}
guard let scenario = scenarios[name] else {
    throw ExpectationFailure(description: "no scenario \(name)")
}
var configuration = KafkaConfiguration(properties: properties)
// Many scenarios cause warnings on purpose, and the tests treat any output on standard error as a failure.
configuration.logger = nil
try await scenario(Scenario(configuration))
print("\(name) passed")
