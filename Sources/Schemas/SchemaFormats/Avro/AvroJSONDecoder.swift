internal import TextFormats

/// The decoder of Avro's JSON encoding, and of the similar notation for defaults.
struct AvroJSONDecoder {
    private let types: [AvroType]
    /// True if the input is a field default, in which union values have no type label and unknown members are ignored.
    private let readsDefaults: Bool
    private(set) var budget: AvroValueBudget

    init(types: [AvroType], readsDefaults: Bool, budget: AvroValueBudget) {
        self.types = types
        self.readsDefaults = readsDefaults
        self.budget = budget
    }

    mutating func decodeValue(_ json: JSONValue, as id: AvroTypeID, depth: Int = 0)
        throws(PayloadError)
        -> AvroValue
    {
        try budget.charge(
            1 + ((json.string ?? json.number?.text)?.utf8.count ?? 0) / 8, depth: depth)
        switch (types[id.index].kind, json) {
        case (.union(let branches), _):
            return readsDefaults
                ? try decodeFirstMatchingBranch(json, among: branches, depth: depth + 1)
                : try decodeLabelledBranch(json, among: branches, of: id, depth: depth + 1)
        case (.array(let items), .array(let elements)):
            var values: [AvroValue] = []
            for element in elements {
                values.append(try decodeValue(element, as: items, depth: depth + 1))
            }
            return .array(values)
        case (.map(let values), .object(let members)):
            var entries: [AvroValue.Entry] = []
            for member in members {
                try budget.charge(member.name.utf8.count / 8, depth: depth)
                entries.append(
                    .init(
                        key: member.name,
                        value: try decodeValue(member.value, as: values, depth: depth + 1)))
            }
            return .map(entries)
        case (.record(let fields), .object(let members)):
            return try decodeRecord(members, fields: fields, of: id, depth: depth + 1)
        default:
            guard let value = decodeScalar(json, as: id) else {
                throw PayloadError(expected: types[id.index])
            }
            return value
        }
    }

    private func decodeScalar(_ json: JSONValue, as id: AvroTypeID) -> AvroValue? {
        let nonFinite = ["NaN", "Infinity", "-Infinity"]
        switch (types[id.index].kind, json) {
        case (.null, .null): return .null
        case (.boolean, .bool(let flag)): return .boolean(flag)
        case (.int, .number(let number)):
            return decodeInteger(number).flatMap(Int32.init(exactly:)).map { .int($0) }
        case (.long, .number(let number)): return decodeInteger(number).map { .long($0) }
        case (.float, .number(let number)): return Float(number.text).map { .float($0) }
        case (.double, .number(let number)): return Double(number.text).map { .double($0) }
        case (.float, .string(let text)) where nonFinite.contains(text):
            return Float(text).map { .float($0) }
        case (.double, .string(let text)) where nonFinite.contains(text):
            return Double(text).map { .double($0) }
        case (.string, .string(let text)): return .string(text)
        case (.bytes, .string(let text)): return latin1Bytes(text).map { .bytes($0) }
        case (.fixed(let size), .string(let text)):
            return latin1Bytes(text).flatMap { $0.count == size ? .bytes($0) : nil }
        case (.enumeration, .string(let symbol)):
            return types[id.index].positions[symbol].map { .enumeration($0) }
        default: return nil
        }
    }

    private func decodeInteger(_ number: JSONNumber) -> Int64? {
        Int64(number.text) ?? (readsDefaults ? nil : number.int64)
    }

    private func latin1Bytes(_ text: String) -> [UInt8]? {
        let bytes = text.unicodeScalars.compactMap { UInt8(exactly: $0.value) }
        return bytes.count == text.unicodeScalars.count ? bytes : nil
    }

    /// Decodes the default of a union, which since Avro 1.12 may belong to any branch.
    private mutating func decodeFirstMatchingBranch(
        _ json: JSONValue, among branches: [AvroTypeID], depth: Int
    ) throws(PayloadError) -> AvroValue {
        for (position, branch) in branches.enumerated() {
            do {
                return .union(position, try decodeValue(json, as: branch, depth: depth))
            } catch {
                if budget.remaining == 0 { throw error }
            }
        }
        throw PayloadError("The value matches no branch of the union in the Avro schema.")
    }

    private mutating func decodeLabelledBranch(
        _ json: JSONValue, among branches: [AvroTypeID], of id: AvroTypeID, depth: Int
    ) throws(PayloadError) -> AvroValue {
        let members = json == .null ? [.init(name: "null", value: .null)] : json.members ?? []
        guard members.count == 1, let position = types[id.index].positions[members[0].name] else {
            let labels = branches.prefix(10).map { types[$0.index].label }
            throw PayloadError(
                "A value of a union must name its branch, as in {\"\(labels.last { $0 != "null" } ?? "null")\": ...}. "
                    + "The branches are \(labels.joined(separator: ", ")).")
        }
        return .union(
            position, try decodeValue(members[0].value, as: branches[position], depth: depth))
    }

    private mutating func decodeRecord(
        _ members: [JSONValue.Member], fields: [AvroField], of id: AvroTypeID, depth: Int
    ) throws(PayloadError) -> AvroValue {
        var given: [Int: JSONValue] = [:]
        for member in members {
            try budget.charge(1 + member.name.utf8.count / 8, depth: 0)
            if let position = types[id.index].positions[member.name] {
                given[position] = member.value
            } else if !readsDefaults {
                throw PayloadError(
                    "The record \(types[id.index].label) has no such field in its Avro schema."
                ).inside(
                    member.name)
            }
        }
        var values: [AvroValue] = []
        for (position, field) in fields.enumerated() {
            do throws(PayloadError) {
                if let json = given[position] ?? (readsDefaults ? field.defaultJSON : nil) {
                    values.append(try decodeValue(json, as: field.type, depth: depth))
                } else {
                    values.append(try field.defaultValueWithinBudget(from: &budget))
                }
            } catch {
                throw error.inside(field.name)
            }
        }
        return .record(values)
    }
}

extension AvroField {
    /// Returns this field's default value, for a record that lacks the field, and charges its cost to `budget`.
    func defaultValueWithinBudget(from budget: inout AvroValueBudget) throws(PayloadError)
        -> AvroValue
    {
        guard let defaultValue else {
            throw PayloadError("The field is missing and has no default.")
        }
        try budget.charge(defaultCost, depth: 0)
        return defaultValue
    }
}
