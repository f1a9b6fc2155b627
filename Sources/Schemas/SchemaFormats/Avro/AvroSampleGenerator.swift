/// A generator of small values, for the examples in compatibility messages.
struct AvroSampleGenerator {
    private static let depthMax = 32

    let types: [AvroType]
    /// The number of values and bytes that the generator may still produce. The budget keeps examples short, and ends
    /// the search in a schema that has no finite value.
    private var budget = 2_000

    init(types: [AvroType]) { self.types = types }

    /// Returns a small value of the type, or nil if no value fits in the budget.
    mutating func sample(of id: AvroTypeID, depth: Int = 0) -> AvroValue? {
        // Charge more for a long type name, because the JSON form of a union value includes the type name.
        budget -= 1 + types[id.index].label.utf8.count / 32
        guard budget > 0, depth < Self.depthMax else { return nil }
        switch types[id.index].kind {
        case .null: return .null
        case .boolean: return .boolean(true)
        case .int: return .int(1)
        case .long: return .long(1)
        case .float: return .float(1.5)
        case .double: return .double(1.5)
        case .bytes: return .bytes([UInt8(ascii: "a")])
        case .string: return .string("text")
        case .array: return .array([])
        case .map: return .map([])
        case .enumeration(let symbols):
            budget -= (symbols.first?.utf8.count ?? 0) / 32
            return symbols.isEmpty ? nil : .enumeration(0)
        case .fixed(let size):
            budget -= size
            return budget > 0 ? .bytes(Array(repeating: UInt8(ascii: "a"), count: size)) : nil
        case .record: return sampleRecord(id, depth: depth)
        case .union(let branches):
            // Try the non-record branches first, because choosing a record could recurse without end.
            let candidates = branches.indices.prefix(budget)
            let isRecord = { [types] (branch: Int) in
                types[branches[branch].index].kind.keyword == "record"
            }
            for branch in candidates.filter({ !isRecord($0) }) + candidates.filter(isRecord) {
                if let value = sample(of: branches[branch], depth: depth + 1) {
                    return .union(branch, value)
                }
            }
            return nil
        }
    }

    /// Returns a sample record. If `given` is not nil, the field at that position has the given value.
    mutating func sampleRecord(
        _ id: AvroTypeID, setting given: (position: Int, value: AvroValue)? = nil, depth: Int = 0
    ) -> AvroValue? {
        guard case .record(let fields) = types[id.index].kind else { return nil }
        var values: [AvroValue] = []
        for (position, field) in fields.enumerated() {
            budget -= field.name.utf8.count / 32
            let value =
                position == given?.position
                ? given?.value : sample(of: field.type, depth: depth + 1)
            guard let value else { return nil }
            values.append(value)
        }
        return .record(values)
    }
}
