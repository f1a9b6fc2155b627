internal import Model
internal import TextFormats

/// A search for an example record that demonstrates a `JSONSchemaDifference`.
///
/// The search tries values near the bounds of both subschemas, and embeds each value in a minimal record. A record is
/// returned only if the writer's schema accepts it and the reader's schema rejects it. The search cannot generate a
/// string for a pattern, so it relies on `default` and `examples` there.
struct ExampleRecordSearch {
    private static let lengthMax = 300
    private static let branchesMax = 8
    private static let examplesMax = 20
    private static let generic: [JSONValue] = [
        .string("example"), .integer(1), .bool(true), .null, .array([]), .object([]),
    ]

    private let schemas: ComparedSchemas
    private var writer: JSONSchemaValidator
    private var reader: JSONSchemaValidator
    /// The sample value of each subschema and its size in bytes, or nil if no sample could be generated.
    private var samples: [NodeID: (value: JSONValue, size: Int)?] = [:]

    init(_ schemas: ComparedSchemas) {
        self.schemas = schemas
        (writer, reader) = (
            JSONSchemaValidator(schemas.writer, stepsMax: 200_000),
            JSONSchemaValidator(schemas.reader, stepsMax: 200_000)
        )
    }

    /// Returns a record that demonstrates the difference, or nil if none is found within the step limit.
    mutating func example(for difference: JSONSchemaDifference) -> JSONValue? {
        do {
            let limits = schemas[difference.reader].keywords
            for var value in try candidateValues(difference.writer.node, near: limits, depth: 0) {
                guard try writer.validate(value, against: difference.writer.node) == nil else {
                    continue
                }
                for (parent, step) in difference.reversedPath {
                    value = try embedValueInParentExample(value, at: step, in: parent)
                }
                if try demonstratesDifference(value) { return value }
                // Try again with the members of a sample record added, because an enclosing `allOf` may require them.
                let completed = Self.mergeObjects(
                    try sampleValue(schemas.writer.root, depth: 0) ?? .null, value)
                if try demonstratesDifference(completed) { return completed }
            }
            return nil
        } catch {
            return nil
        }
    }

    private mutating func demonstratesDifference(_ record: JSONValue) throws(PayloadError) -> Bool {
        guard try writer.validate(record, against: schemas.writer.root) == nil else { return false }
        return try reader.validate(record, against: schemas.reader.root) != nil
    }

    /// Returns a small value that a subschema of the writer accepts.
    private mutating func sampleValue(_ id: NodeID?, depth: Int) throws(PayloadError) -> JSONValue?
    {
        let id = id ?? SchemaGraph.anything
        if let known = samples[id] {
            // Charge for a cached sample too, because each use makes the example record larger.
            try writer.consumeStepBudget((known?.size ?? 0) / 64)
            return known?.value
        }
        guard depth < 12 else { return nil }
        samples[id] = .some(nil)
        for value in try candidateValues(id, near: nil, depth: depth + 1)
        where try writer.validate(value, against: id) == nil {
            // Limit the size, because samples are built from nested samples and could otherwise grow exponentially.
            let size = try writer.instanceKey(of: value).bytes.count
            guard size < 4_096 else { continue }
            samples[id] = (value, size)
            return value
        }
        return nil
    }

    /// Returns candidate values for the subschema. If `limits` is given, the result also includes values near the
    /// bounds in `limits`, which are likely to violate these bounds.
    private mutating func candidateValues(_ id: NodeID, near limits: SubschemaKeywords?, depth: Int)
        throws(PayloadError) -> [JSONValue]
    {
        try writer.consumeStepBudget(50)
        let node = schemas.writer.nodes[id].keywords
        if let allowed = node.allowedValues.first { return allowed.values }
        var values =
            Array(node.examples.prefix(Self.examplesMax)) + (node.defaultValue.map { [$0] } ?? [])
        var parts: [JSONValue] = []
        for part in (node.references.map(\.target) + (node.allOf ?? [])).prefix(Self.branchesMax) {
            if let value = try sampleValue(part, depth: depth) { parts.append(value) }
        }
        for type in node.types ?? node.impliedTypes {
            values += try candidateValues(type, node, near: limits, depth: depth)
        }
        if let first = parts.first {
            values =
                (values + [first]).map { parts.reduce($0) { Self.mergeObjects($1, $0) } } + parts
        }
        let base = values.first ?? .null
        for branch in ((node.anyOf ?? []) + (node.oneOf ?? [])).suffix(Self.branchesMax) {
            if let value = try sampleValue(branch, depth: depth) {
                values.append(Self.mergeObjects(base, value))
            }
        }
        return values + Self.generic
    }

    private mutating func candidateValues(
        _ type: InstanceType, _ node: SubschemaKeywords, near limits: SubschemaKeywords?, depth: Int
    ) throws(PayloadError) -> [JSONValue] {
        switch type {
        case .null: return [.null]
        case .boolean: return [.bool(true), .bool(false)]
        case .integer, .number:
            return Self.candidateNumbers(near: [node.number, limits?.number].compactMap { $0 })
        case .string:
            let lengths = Self.candidateLengths(
                node.string?.minLength, limits?.string?.minLength, limits?.string?.maxLength)
            let texts = lengths.flatMap { length in
                ["a", "A", "1", "!"].map { String(repeating: $0, count: length) }
            }
            return (["example"] + texts).map(JSONValue.string)
        case .array:
            var arrays: [JSONValue] = []
            let lengths = Self.candidateLengths(
                node.array?.minItems, limits?.array?.minItems, limits?.array?.maxItems)
            for length in limits == nil ? Array(lengths.prefix(1)) : lengths {
                let items = try sampleItems(of: node, count: length, depth: depth)
                arrays +=
                    [.array(items)]
                    + (limits == nil ? [] : Self.generic.map { .array(items + [$0]) })
            }
            return arrays
        case .object:
            return try candidateObjects(node.object ?? ObjectKeywords(), near: limits, depth: depth)
        }
    }

    private static func candidateLengths(
        _ minimum: Int?, _ otherMinimum: Int?, _ otherMaximum: Int?
    )
        -> [Int]
    {
        let lengths = [
            minimum ?? 0, otherMinimum.map { $0 - 1 }, otherMaximum.map { min($0, lengthMax) + 1 },
            1, 2,
        ]
        return lengths.compactMap { $0 }.filter { (0...lengthMax).contains($0) }
    }

    private static func candidateNumbers(near keywords: [NumberKeywords]) -> [JSONValue] {
        let bounds = keywords.flatMap(\.bounds)
        let step = keywords.first?.multipleOf?.written.double ?? 1
        let numbers = ([1] + bounds.compactMap(\.written.double)).flatMap { bound in
            [0, 1, -1, 0.5, -0.5].map { ((bound / step).rounded() + $0) * step } + [bound]
        }
        return numbers.compactMap { Int64(exactly: $0).map { JSONNumber($0) } ?? JSONNumber($0) }
            .map(JSONValue.number)
    }

    private mutating func sampleItems(of node: SubschemaKeywords, count: Int, depth: Int)
        throws(PayloadError)
        -> [JSONValue]
    {
        let array = node.array ?? ArrayKeywords()
        try writer.consumeStepBudget(count)
        var items: [JSONValue] = []
        for index in 0..<count {
            items.append(
                try sampleValue(
                    index < array.prefix.count ? array.prefix[index] : array.rest, depth: depth)
                    ?? .null)
        }
        return items
    }

    private mutating func candidateObjects(
        _ object: ObjectKeywords, near limits: SubschemaKeywords?, depth: Int
    )
        throws(PayloadError) -> [JSONValue]
    {
        // Charge for the required members, because each candidate object below contains a copy of them.
        try writer.consumeStepBudget(object.required.reduce(0) { $0 + 8 + $1.utf8.count / 64 })
        let extra: [Identifier] =
            (0..<min(max(object.minProperties ?? 0, (limits?.object?.maxProperties ?? 0)), 20) + 1)
            .map {
                Identifier("additional\($0 == 0 ? "" : "\($0)")")
            }
        let dependent =
            limits?.object.map {
                $0.dependentRequired.map(\.name) + $0.dependentSchemas.map(\.name)
            } ?? []
        let required = Set(object.required)
        var seen: Set<Identifier> = []
        var members: [JSONValue.Member] = []
        let optional =
            limits == nil && object.minProperties == nil
            ? [] : dependent + object.properties.prefix(20).map(\.name) + extra
        for name in object.required + optional.prefix(40) where seen.insert(name).inserted {
            let value = try sampleValue(
                object.propertiesByName[name] ?? object.additional, depth: depth)
            members.append(.init(name: name.text, value: value ?? .null))
        }
        let minimal = Array(members.prefix(required.count))
        let withOne = members.dropFirst(required.count).map { minimal + [$0] }
        let withMany = (required.count...members.count).map { Array(members.prefix($0)) }
        let withUndeclared =
            limits == nil
            ? [] : Self.generic.map { minimal + [.init(name: "additional", value: $0)] }
        return ([minimal] + withOne + withMany + withUndeclared).map(JSONValue.object)
    }

    private mutating func embedValueInParentExample(
        _ value: JSONValue, at step: JSONSchemaDifference.PathStep, in parent: NodeID
    )
        throws(PayloadError) -> JSONValue
    {
        let node = schemas.writer.nodes[parent].keywords
        switch step {
        case .property(let name):
            let minimal = try candidateObjects(
                node.object ?? ObjectKeywords(), near: nil, depth: 0)[0]
            return Self.mergeObjects(minimal, .object([.init(name: name.text, value: value)]))
        case .item(let index):
            var items = try sampleItems(
                of: node, count: max(index + 1, min(node.array?.minItems ?? 0, Self.lengthMax)),
                depth: 0)
            items[index] = value
            return .array(items)
        }
    }

    /// Returns `value`. If both arguments are objects, the members that only `base` has are added.
    private static func mergeObjects(_ base: JSONValue, _ value: JSONValue) -> JSONValue {
        guard let old = base.members, let new = value.members else { return value }
        let names = Set(new.map(\.name))
        return .object(old.filter { !names.contains($0.name) } + new)
    }
}
