import MartletStreams
import MartletStreamsTesting
import Testing

@testable import OrderConfirmations

@Suite("Order confirmation example")
struct OrderConfirmationsTests {
    private let driver: TopologyTestDriver
    private let confirmations: TestOutputTopic<String, OrderConfirmation>

    init() throws {
        driver = try TopologyTestDriver(
            confirmationTopology(timeoutSeconds: 10), options: confirmationOptions())
        confirmations = driver.output("order-confirmations", key: .string, value: .json())
    }

    private func send(_ service: String, order: String = "a-1", rejection: String? = nil) throws {
        let status = Status(status: rejection == nil ? "accepted" : "refused", reason: rejection)
        try driver.input("\(service)-status", key: .string, value: .json())
            .pipe(key: order, value: status, timestamp: driver.wallClockTime)
    }

    @Test func `an order is confirmed once when the third service accepts it`() throws {
        for service in ["shipping", "inventory", "inventory"] { try send(service) }
        #expect(confirmations.isEmpty)
        try send("payment")
        try send("payment")
        try driver.advanceWallClock(by: .seconds(60))
        #expect(
            try confirmations.readValues() == [
                OrderConfirmation(order: "a-1", verdict: "confirmed", reasons: [])
            ])
    }

    @Test func `an order is rejected with the reason of the service that rejected it`() throws {
        try send("inventory", rejection: "out of stock")
        try send("payment")
        try send("shipping")
        #expect(try confirmations.readValues().map { $0?.reasons } == [["inventory: out of stock"]])
    }

    @Test func `an incomplete order times out while no records arrive`() throws {
        try send("inventory")
        try send("shipping")
        try driver.advanceWallClock(by: .seconds(9))
        #expect(confirmations.isEmpty)
        try driver.advanceWallClock(by: .seconds(3))
        #expect(try confirmations.readValues().map { $0?.reasons } == [["payment: timed out"]])
    }

    @Test func `a late status is ignored, and the order is deleted after its retention`() throws {
        try send("inventory")
        try driver.advanceWallClock(by: .seconds(12))
        try send("payment")
        try driver.advanceWallClock(by: .seconds(3602))
        #expect(try confirmations.readValues().count == 1)
        #expect(try driver.store(OrderJoin.orders).all().collect().isEmpty)
        #expect(try driver.store(OrderJoin.timers).all().collect().isEmpty)
    }

    @Test func `a status that is not JSON goes to the dead-letter topic`() throws {
        try driver.input("payment-status", key: .string, value: .string).pipe(
            key: "a-1", value: "{")
        let deadLetters = driver.output("invalid-statuses", key: .string, value: .string)
        #expect(try deadLetters.readValues() == ["{"])
    }
}
