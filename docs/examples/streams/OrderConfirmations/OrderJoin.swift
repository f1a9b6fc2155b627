import MartletStreams

/// The processor that joins the statuses of an order, and emits one confirmation for it.
struct OrderJoin: Processor {
    /// The stored state of an order. Times are stream time, in milliseconds since the Unix epoch.
    struct Order: Codable {
        var deadline: Int64
        /// The first status from each topic.
        var statuses: [String: Status] = [:]
        var isDecided = false
    }

    static let topics = ["inventory-status", "payment-status", "shipping-status"]
    /// The milliseconds for which an order is kept after its deadline, so that late statuses are ignored.
    static let retention: Int64 = 3_600_000

    static let orders = Stores.keyValue("orders", key: .string, value: Serde<Order>.json())
    /// The IDs of the orders, keyed by the time of their deadline or their deletion.
    static let timers = Stores.keyValue("timers", key: .int64, value: .list(.string))

    private let context: ProcessorContext<String, OrderConfirmation>
    private let orders: KeyValueStore<String, Order>
    private let timers: KeyValueStore<Int64, [String]>
    private let timeout: Int64

    init(context: ProcessorContext<String, OrderConfirmation>, timeoutSeconds: Int64) throws {
        self.context = context
        orders = try context.store(Self.orders)
        timers = try context.store(Self.timers)
        timeout = timeoutSeconds * 1000
        try context.schedule(every: .seconds(1), .streamTime, fireTimers)
    }

    func process(_ record: StreamRecord<String, Status>) throws {
        guard let id = record.key, let status = record.value,
            let topic = context.inputPosition?.topic
        else { return context.recordDropped("The status has no order ID or no value.") }
        var order = try orders.get(id) ?? startOrder(id)
        if order.isDecided || order.statuses[topic] != nil { return }
        order.statuses[topic] = status
        if order.statuses.count == Self.topics.count { try decide(&order, id: id) }
        try orders.put(id, order)
    }

    private func startOrder(_ id: String) throws -> Order {
        let order = Order(deadline: context.streamTime + timeout)
        try setTimer(for: id, at: order.deadline)
        return order
    }

    private func setTimer(for id: String, at time: Int64) throws {
        try timers.put(time, (timers.get(time) ?? []) + [id])
    }

    /// Rejects the incomplete orders whose deadline has passed, and deletes the orders whose retention has ended.
    private func fireTimers(now: Int64) throws {
        for timer in try timers.range(through: now).collect() {
            try timers.put(timer.key, nil)
            for id in timer.value {
                guard var order = try orders.get(id), order.deadline == timer.key else {
                    try orders.put(id, nil)
                    continue
                }
                if !order.isDecided { try decide(&order, id: id) }
                try orders.put(id, order)
                try setTimer(for: id, at: now + Self.retention)
            }
        }
    }

    private func decide(_ order: inout Order, id: String) throws {
        let reasons: [String] = Self.topics.compactMap { topic in
            let service = topic.prefix { $0 != "-" }
            guard let status = order.statuses[topic] else { return "\(service): timed out" }
            return status.status == "accepted"
                ? nil : "\(service): \(status.reason ?? status.status)"
        }
        let confirmation = OrderConfirmation(
            order: id, verdict: reasons.isEmpty ? "confirmed" : "refused", reasons: reasons)
        try context.forward(
            StreamRecord(key: id, value: confirmation, timestamp: context.streamTime))
        order.isDecided = true
    }
}
