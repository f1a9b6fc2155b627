/// The number of a group's members that have each value of a property, such as a subscribed topic. With these counts,
/// a request of one member does not visit the other members.
struct MemberCounts<Value: Hashable & Sendable>: Sendable {
    private var counts: [Value: Int] = [:]

    /// The values that at least one member has.
    var values: Set<Value> { Set(counts.keys) }
    var isEmpty: Bool { counts.isEmpty }

    subscript(value: Value) -> Int { counts[value] ?? 0 }

    /// Records that the values of one member have changed from `old` to `new`.
    mutating func replace(_ old: [Value], with new: [Value]) {
        guard old != new else { return }
        for value in old { counts[value] = self[value] > 1 ? self[value] - 1 : nil }
        for value in new { counts[value, default: 0] += 1 }
    }

    mutating func replace(_ old: Value?, with new: Value?) {
        replace(old.map { [$0] } ?? [], with: new.map { [$0] } ?? [])
    }
}
