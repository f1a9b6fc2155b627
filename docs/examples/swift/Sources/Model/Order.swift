/// A customer's order. Records carry it as JSON.
public struct Order: Codable, Sendable {
    public var item: String
    public var quantity: Int

    public init(item: String, quantity: Int) {
        self.item = item
        self.quantity = quantity
    }
}
