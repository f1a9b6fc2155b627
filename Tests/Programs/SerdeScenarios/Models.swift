import FoundationEssentials

/// A type that all three formats can represent.
struct Order: Codable {
    enum Status: String, Codable {
        case placed = "PLACED"
        case shipped = "SHIPPED"
    }

    struct Address: Codable {
        var city: String
    }

    var id: Int64
    var status: Status
    var address: Address
    var prices: [Double]
    var counts: [String: Int32]
    var note: String?
}

/// A later version of `Order`, for reading old records.
struct Summary: Codable {
    var id: Int64
    var channel: String
}

/// A type with Foundation's value types. The schema determines their representations.
struct Payment: Codable {
    var id: UUID
    var token: UUID
    var amount: Decimal
    var fee: Decimal
    var paidAt: Date
    var settledAt: Date?
    var dueOn: Date
    var receipt: Data
    var link: URL
}

/// A type with the features that only Avro has: unions, decimals, fixed types and recursion.
struct Shapes: Codable {
    enum Choice: Codable {
        case long(Int64)
        case string(String)
        case address(Order.Address)
    }

    var choices: [Choice]
    var amount: String
    var fee: String
    var digest: [UInt8]
    var children: [Shapes]
}
