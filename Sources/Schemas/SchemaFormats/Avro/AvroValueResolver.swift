/// A converter of values from the writer's Avro schema to the reader's Avro schema.
struct AvroValueResolver {
    private let rules: AvroResolutionRules
    /// Whether to reject a conversion that the specification allows but that changes the meaning of the value.
    private let rejectsMisreading: Bool
    private var budget: AvroValueBudget
    /// For each pair of record types, a list that maps each reader's field to the index of the writer's field.
    private var sources: [AvroTypePair: [Int?]] = [:]

    init(_ rules: AvroResolutionRules, inputBytes: Int, rejectsMisreading: Bool) {
        self.rules = rules
        self.rejectsMisreading = rejectsMisreading
        budget = AvroValueBudget(inputBytes: inputBytes)
    }

    /// Converts `value`, which must be valid for the writer's type.
    mutating func resolve(_ value: AvroValue, _ pair: AvroTypePair, depth: Int = 0)
        throws(PayloadError)
        -> AvroValue
    {
        var (value, writer) = (value, pair.writer)
        if case .union(let branches) = rules.writer[writer.index].kind,
            case .union(let branch, let inner) = value
        {
            (value, writer) = (inner, branches[branch])
        }
        let pair = AvroTypePair(reader: pair.reader, writer: writer)
        guard case .union(let branches) = rules.reader[pair.reader.index].kind else {
            return try resolveNonUnion(value, pair, depth: depth)
        }
        guard let branch = rules.readerBranchIndex(of: pair, among: branches) else {
            throw typeMismatchError(pair)
        }
        let selected = AvroTypePair(reader: branches[branch], writer: writer)
        return .union(branch, try resolveNonUnion(value, selected, depth: depth + 1))
    }

    private mutating func resolveNonUnion(_ value: AvroValue, _ pair: AvroTypePair, depth: Int)
        throws(PayloadError) -> AvroValue
    {
        try budget.charge(depth: depth)
        guard rules.typeKindsMatch(pair), rules.typeNamesMatch(pair) else {
            throw typeMismatchError(pair)
        }
        switch (rules.reader[pair.reader.index].kind, rules.writer[pair.writer.index].kind, value) {
        case (.array(let to), .array(let from), .array(var elements)):
            for index in elements.indices {
                elements[index] = try resolve(
                    elements[index], AvroTypePair(reader: to, writer: from), depth: depth + 1)
            }
            return .array(elements)
        case (.map(let to), .map(let from), .map(var entries)):
            for index in entries.indices {
                entries[index].value = try resolve(
                    entries[index].value, AvroTypePair(reader: to, writer: from), depth: depth + 1)
            }
            return .map(entries)
        case (.record(let fields), .record(let written), .record(let values)):
            return try resolveRecord(
                values, pair, fields: fields, written: written, depth: depth + 1)
        case (.enumeration, .enumeration(let symbols), .enumeration(let position)):
            guard let symbol = rules.readerSymbolIndex(symbols[position], in: pair.reader) else {
                throw PayloadError(
                    "The reader's enum has no symbol \(symbols[position]) and no default.")
            }
            return .enumeration(symbol)
        default: return try promoteScalar(value, pair)
        }
    }

    private mutating func resolveRecord(
        _ values: [AvroValue], _ pair: AvroTypePair, fields: [AvroField], written: [AvroField],
        depth: Int
    ) throws(PayloadError) -> AvroValue {
        if sources[pair] == nil {
            try budget.charge(fields.reduce(0) { $0 + $1.aliases.count } / 8, depth: depth)
        }
        let positions =
            sources[pair] ?? fields.map { rules.writerFieldIndex(of: $0, in: pair.writer) }
        sources[pair] = positions
        var resolved: [AvroValue] = []
        resolved.reserveCapacity(fields.count)
        for index in fields.indices {
            do throws(PayloadError) {
                if let source = positions[index] {
                    let types = AvroTypePair(
                        reader: fields[index].type, writer: written[source].type)
                    resolved.append(try resolve(values[source], types, depth: depth))
                } else {
                    resolved.append(try fields[index].defaultValueWithinBudget(from: &budget))
                }
            } catch {
                throw error.inside(fields[index].name)
            }
        }
        return .record(resolved)
    }

    private func promoteScalar(_ value: AvroValue, _ pair: AvroTypePair) throws(PayloadError)
        -> AvroValue
    {
        if rejectsMisreading, let change = rules.logicalTypeChange(pair) {
            throw PayloadError(
                "The value was written as \(change.writer.summary) and would be misread as \(change.reader.summary)."
            )
        }
        switch (rules.reader[pair.reader.index].kind, value) {
        case (.long, .int(let number)): return .long(Int64(number))
        case (.float, .int(let number)): return .float(Float(number))
        case (.float, .long(let number)): return .float(Float(number))
        case (.double, .int(let number)): return .double(Double(number))
        case (.double, .long(let number)): return .double(Double(number))
        case (.double, .float(let number)): return .double(Double(number))
        case (.bytes, .string(let text)): return .bytes(Array(text.utf8))
        case (.string, .bytes(let bytes)):
            let text = String(decoding: bytes, as: UTF8.self)
            guard !rejectsMisreading || text.utf8.elementsEqual(bytes) else {
                throw PayloadError("The bytes are not UTF-8, so they would be misread as a string.")
            }
            return .string(text)
        case (.fixed(let size), .bytes(let bytes)) where bytes.count != size:
            throw PayloadError(
                "The value has \(bytes.count) bytes, but the reader's fixed type has \(size).")
        default: return value
        }
    }

    private func typeMismatchError(_ pair: AvroTypePair) -> PayloadError {
        PayloadError(
            "The writer's \(rules.writer[pair.writer.index].label) cannot be read as "
                + "\(rules.reader[pair.reader.index].label).")
    }
}

extension AvroLogicalType {
    /// The name of the type for error messages, with the attributes that affect the meaning of a value.
    var summary: String {
        guard case .decimal(_, let scale) = self else { return name }
        return "a decimal with scale \(scale)"
    }
}
