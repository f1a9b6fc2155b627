internal import Model
internal import TextFormats

/// Typed access to the JSON of schemas and table metadata. A member that is null counts as absent.
extension JSONValue {
    /// Returns a member that `convert` accepts. Throws if the member is absent.
    func required<Value>(_ name: String, _ convert: (JSONValue) -> Value?) throws(IcebergError)
        -> Value
    {
        guard let value = try optional(name, convert) else {
            throw IcebergError("The table metadata lacks the required field '\(name)'.")
        }
        return value
    }

    /// Returns a member that `convert` accepts, or nil if the member is absent.
    func optional<Value>(_ name: String, _ convert: (JSONValue) -> Value?) throws(IcebergError)
        -> Value?
    {
        guard let member = self[name], member != .null else { return nil }
        guard let value = convert(member) else {
            throw IcebergError("The field '\(name)' of the table metadata has an invalid value.")
        }
        return value
    }

    var asLong: Int64? { number.flatMap { Int64($0.text) } }
    /// The value of a 32-bit integer, which is the type of field IDs, schema IDs and spec IDs.
    var asInt: Int? { number.flatMap { Int32($0.text) }.map { Int($0) } }
    var asCount: Int64? { asLong.flatMap { Int64.counts.contains($0) ? $0 : nil } }
    var asTimestamp: Timestamp? { asCount.map { Timestamp($0) } }

    var asInts: [Int]? {
        guard let array else { return nil }
        let values = array.compactMap(\.asInt)
        return values.count == array.count ? values : nil
    }

    var asStringMap: [String: String]? {
        guard let members else { return nil }
        var map: [String: String] = [:]
        for member in members {
            guard let text = member.value.string else { return nil }
            map[member.name] = text
        }
        return map
    }

    /// Creates an object whose members are sorted by name.
    init(sorting map: [String: some JSONConvertible]) {
        self.init(entries: map.sorted { $0.key < $1.key }.map { ($0.key, $0.value) })
    }

    /// Returns the members that have none of the given names.
    func members(except known: Set<String>) -> [Member] {
        (members ?? []).filter { !known.contains($0.name) }
    }
}
