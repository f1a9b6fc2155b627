import MartletClient
import Model

/// A client that writes orders to the topic `shop-orders` and reads them back.
public struct OrderClient: Sendable {
    private let kafka: KafkaClient
    private let orders = KafkaTopic("shop-orders", key: .string, value: Serde<Order>.json())

    public init(server: String) throws {
        var configuration = KafkaConfiguration(bootstrapServers: [server])
        configuration.consumer.offsetReset = .earliest
        kafka = try KafkaClient(configuration)
    }

    public func createTopicIfNeeded() async throws {
        do {
            try await kafka.withAdmin { try await $0.createTopic(orders.name, partitions: 1) }
        } catch let error as KafkaError where error.protocolError == "TOPIC_ALREADY_EXISTS" {
            return
        }
    }

    /// Returns when the broker has acknowledged all orders.
    public func place(_ newOrders: KeyValuePairs<String, Order>) async throws {
        try await kafka.withProducer { producer in
            for (customer, order) in newOrders {
                try await producer.enqueue(order, key: customer, to: orders)
            }
        }
    }

    /// Prints the next orders that the group `shop` has not processed.
    public func printOrders(count: Int) async throws {
        try await kafka.withConsumer(of: orders, group: "shop") { consumer in
            for try await record in consumer.records.prefix(count) {
                guard let customer = record.key, let order = record.value else { continue }
                print("\(customer) ordered \(order.quantity) x \(order.item)")
            }
        }
    }
}
