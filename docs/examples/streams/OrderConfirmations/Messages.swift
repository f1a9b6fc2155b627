/// The decision of one service about an order. The record's key is the order ID.
struct Status: Codable, Equatable {
    /// The decision, which is "accepted" or any other word for a rejection.
    var status: String
    var reason: String?
}

/// The final decision about an order.
struct OrderConfirmation: Codable, Equatable {
    var order: String
    /// The result for the order, which is "confirmed" or "refused".
    var verdict: String
    var reasons: [String]
}
