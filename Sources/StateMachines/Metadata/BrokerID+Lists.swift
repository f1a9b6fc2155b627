public import Model

extension [BrokerID] {
    /// Creates broker ids from the raw values in a record.
    public init(numbers: [Int32]) { self = numbers.map { BrokerID($0) } }

    /// The raw values, as stored in a record.
    public var numbers: [Int32] { map(\.rawValue) }
}
