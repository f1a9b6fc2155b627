import Client
import Model

let client = try OrderClient(server: CommandLine.arguments.dropFirst().first ?? "localhost:9092")
try await client.createTopicIfNeeded()
try await client.place([
    "ann": Order(item: "tea", quantity: 2), "bob": Order(item: "coffee", quantity: 1),
])
try await client.printOrders(count: 2)
