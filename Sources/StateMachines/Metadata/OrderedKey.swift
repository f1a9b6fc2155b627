public import Model

/// A map key with a total order that, unlike Swift's hash order, is the same in every process and on every node. Maps
/// iterate in this order, so nodes with equal images write identical bytes.
public protocol OrderedKey: Equatable, Sendable {
    /// Whether `a` comes before `b`: a strict total order that agrees with `==`.
    static func isOrdered(_ a: Self, before b: Self) -> Bool
}

extension OrderedKey where Self: Comparable {
    public static func isOrdered(_ a: Self, before b: Self) -> Bool { a < b }
}

extension String: OrderedKey {}
extension Identifier: OrderedKey {}
extension Int32: OrderedKey {}
extension BrokerID: OrderedKey {}

extension UUID: OrderedKey {
    public static func isOrdered(_ a: Self, before b: Self) -> Bool {
        (a.high, a.low) < (b.high, b.low)
    }
}

extension PartitionKey: OrderedKey {
    public static func isOrdered(_ a: Self, before b: Self) -> Bool {
        a.topicID == b.topicID
            ? a.partition < b.partition : TopicID.isOrdered(a.topicID, before: b.topicID)
    }
}

extension TopicID: OrderedKey {
    public static func isOrdered(_ a: Self, before b: Self) -> Bool {
        UUID.isOrdered(a.uuid, before: b.uuid)
    }
}
