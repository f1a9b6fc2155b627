internal import TextFormats

/// The check that a reader's JSON schema accepts every value that a writer's schema accepts, by the rules of
/// Confluent's registry.
///
/// The rules compare keyword by keyword, so they reject some changes that are harmless. A recursive pair of subschemas
/// is assumed to be compatible while its own comparison is in progress. The methods throw if they exceed a limit.
struct SchemaComparison {
    static let depthMax = 150
    /// The maximum memory in bytes that the cached comparison results may occupy.
    private static let resultBytesMax = 64 << 20

    let schemas: ComparedSchemas
    let policy: CompatibilityPolicy
    /// The validator that matches property names against patterns and enforces the step limit of the comparison.
    var validator: JSONSchemaValidator
    private var results: [[SchemaFacet]: FacetDifferences] = [:]
    /// The cache keys of the pairs that were found compatible, in the order in which their comparisons started.
    private var compatibleKeys: [[SchemaFacet]] = []
    private var depth = 0
    private var resultBytes = 0

    init(_ schemas: ComparedSchemas, policy: CompatibilityPolicy) {
        (self.schemas, self.policy) = (schemas, policy)
        validator = JSONSchemaValidator(schemas.reader, stepsMax: 3_000_000)
    }

    mutating func compare(_ writer: SchemaFacet, _ reader: SchemaFacet) throws(PayloadError)
        -> FacetDifferences
    {
        try validator.consumeStepBudget(10)
        let key = [writer, reader]
        if let known = results[key] { return known }
        guard depth < Self.depthMax else {
            throw PayloadError("The schemas are nested too deeply.")
        }
        depth += 1
        defer { depth -= 1 }
        var found = FacetDifferences(writer: writer, reader: reader)
        let mark = compatibleKeys.count
        results[key] = found
        compatibleKeys.append(key)
        try compareFacets(&found)
        resultBytes += found.size
        guard resultBytes <= Self.resultBytesMax else {
            throw PayloadError("The schemas have too many differences.")
        }
        if !found.isCompatible {
            // Discard the results cached since `mark`, because they may have assumed that this pair is compatible.
            for stale in compatibleKeys[mark...] { results[stale] = nil }
            compatibleKeys.removeSubrange(mark...)
        }
        results[key] = found
        return found
    }

    /// Compares a writer's subschema with a reader's subschema. An absent subschema accepts any value.
    mutating func compare(_ writer: NodeID?, _ reader: NodeID?, in parent: FacetDifferences)
        throws(PayloadError) -> FacetDifferences
    {
        try compare(
            schemas.facet(writer, parent.writer.side), schemas.facet(reader, parent.reader.side))
    }

    private mutating func compareFacets(_ found: inout FacetDifferences) throws(PayloadError) {
        let (writer, reader) = (found.writer, found.reader)
        switch (writer.kind, reader.kind) {
        case (.nothing, _), (_, .anything): return
        case _ where writer.criterion != nil || reader.criterion != nil:
            try compareCombinations(&found)
        case (.type(let old), .type(let new))
        where old == new || Set([old, new]) == [.integer, .number]:
            try compareKeywords(from: old, to: new, &found)
        case (.values(let old), .values(let new)):
            try compareAllowedValues(
                schemas[writer].keywords.allowedValues[old],
                schemas[reader].keywords.allowedValues[new], &found)
        case (.not, .not):
            let (old, new) = (schemas[writer].keywords.not, schemas[reader].keywords.not)
            guard
                try !compare(schemas.facet(new, reader.side), schemas.facet(old, writer.side))
                    .isCompatible
            else { return }
            found.add(
                "NOT_TYPE_EXTENDED", at: "not",
                "has a `not` that excludes more in the reader's schema",
                fix:
                    "Change the reader's `not` to exclude only the values that the writer's `not` excludes."
            )
        case (.condition, .condition):
            found.add(
                "CONDITION_CHANGED", at: "if",
                "has a condition that rejects more in the reader's schema",
                fix: "Do not change `if`, `then` and `else` between the versions of the schema.",
                severity: .warning)
        default: found.addTypeChange()
        }
    }

    private mutating func compareKeywords(
        from old: InstanceType, to new: InstanceType, _ found: inout FacetDifferences
    ) throws(PayloadError) {
        let (writer, reader) = (schemas[found.writer], schemas[found.reader])
        switch new {
        case .null, .boolean: break
        case .string:
            found.compareStrings(
                writer.keywords.string ?? StringKeywords(),
                reader.keywords.string ?? StringKeywords())
        case .array:
            try compareArrays(
                writer.keywords.comparedArray, reader.keywords.comparedArray,
                &found)
        case .object:
            try compareObjects(
                writer.keywords.comparedObject, reader.keywords.comparedObject, &found)
        case .integer, .number:
            let bounds = [writer, reader].flatMap { $0.keywords.number?.bounds ?? [] }
            try validator.consumeStepBudget(bounds.reduce(0) { $0 + $1.value.digits.count } / 16)
            found.compareNumbers(
                writer.keywords.number ?? NumberKeywords(),
                reader.keywords.number ?? NumberKeywords())
            guard old == .number, new == .integer else { return }
            found.add(
                "TYPE_NARROWED",
                "is a number in the writer's schema and an integer in the reader's",
                fix: "Keep the type `number`.")
        }
    }

    private mutating func compareAllowedValues(
        _ old: AllowedValues, _ new: AllowedValues, _ found: inout FacetDifferences
    ) throws(PayloadError) {
        var missing: [JSONValue] = []
        for value in old.values where !new.keys.contains(try validator.instanceKey(of: value)) {
            missing.append(value)
        }
        guard let first = missing.first else { return }
        try validator.consumeStepBudget(
            min(new.keys.count, old.keys.count) + new.keyBytes
                / JSONSchemaValidator.instructionsPerStep)
        found.add(
            new.keys.isSubset(of: old.keys) ? "ENUM_ARRAY_NARROWED" : "ENUM_ARRAY_CHANGED",
            at: "enum",
            "may be \(first.text().prefix(80)) in the writer's schema, but not in the reader's",
            fix: "Keep all values of the writer's `enum` in the reader's `enum`.")
    }
}

extension SubschemaKeywords {
    /// True if the subschema has no references, combinators or conditions. Its `unevaluatedProperties` and
    /// `unevaluatedItems` are then equivalent to `additionalProperties` and `additionalItems`.
    private var isSelfContained: Bool {
        references.isEmpty && allOf == nil && anyOf == nil && oneOf == nil && condition == nil
    }

    fileprivate var comparedArray: ArrayKeywords {
        var array = array ?? ArrayKeywords()
        if isSelfContained, array.contains == nil { array.rest = array.rest ?? array.unevaluated }
        return array
    }

    fileprivate var comparedObject: ObjectKeywords {
        var object = object ?? ObjectKeywords()
        if isSelfContained, object.dependentSchemas.isEmpty {
            object.additional = object.additional ?? object.unevaluated
        }
        return object
    }
}

extension FacetDifferences {
    mutating func addTypeChange() {
        add(
            "TYPE_CHANGED",
            "has \(writer.description) in the writer's schema and \(reader.description) in the reader's",
            fix: "Accept the old and the new type with `anyOf`, or add a property with a new name.")
    }

    /// Reports a lower or an upper bound that the reader adds or tightens. `kind` is the keyword in Confluent's
    /// notation.
    mutating func compareBound<Bound: Comparable>(
        _ keyword: String, kind: String, _ old: Bound?, _ new: Bound?
    ) {
        guard let new else { return }
        let isLower = kind.contains("MIN")
        guard let old else {
            return add(
                "\(kind)_ADDED", at: keyword, "has a `\(keyword)` only in the reader's schema",
                fix: "Remove `\(keyword)`.")
        }
        guard isLower ? new > old : new < old else { return }
        add(
            "\(kind)_\(isLower ? "INCREASED" : "DECREASED")", at: keyword,
            "has a \(isLower ? "higher" : "lower") `\(keyword)` in the reader's schema",
            fix: "Keep or loosen `\(keyword)`.")
    }

    fileprivate mutating func compareStrings(_ old: StringKeywords, _ new: StringKeywords) {
        compareBound("maxLength", kind: "MAX_LENGTH", old.maxLength, new.maxLength)
        compareBound("minLength", kind: "MIN_LENGTH", old.minLength, new.minLength)
        guard let pattern = new.pattern,
            old.pattern?.text.utf8.elementsEqual(pattern.text.utf8) != true
        else { return }
        add(
            old.pattern == nil ? "PATTERN_ADDED" : "PATTERN_CHANGED", at: "pattern",
            "must match a pattern of the reader's schema that the writer's does not have",
            fix:
                "Keep the writer's `pattern` in the reader's schema, or remove the `pattern` keyword."
        )
    }

    fileprivate mutating func compareNumbers(_ old: NumberKeywords, _ new: NumberKeywords) {
        compareBound("maximum", kind: "MAXIMUM", old.maximum?.value, new.maximum?.value)
        compareBound("minimum", kind: "MINIMUM", old.minimum?.value, new.minimum?.value)
        compareBound(
            "exclusiveMaximum", kind: "EXCLUSIVE_MAXIMUM", old.exclusiveMaximum?.value,
            new.exclusiveMaximum?.value)
        compareBound(
            "exclusiveMinimum", kind: "EXCLUSIVE_MINIMUM", old.exclusiveMinimum?.value,
            new.exclusiveMinimum?.value)
        guard let divisor = new.multipleOf,
            old.multipleOf?.value.isMultiple(of: divisor.value) != true
        else { return }
        let change =
            old.multipleOf.map { divisor.value.isMultiple(of: $0.value) ? "EXPANDED" : "CHANGED" }
            ?? "ADDED"
        add(
            "MULTIPLE_OF_\(change)", at: "multipleOf",
            "must be a multiple of \(divisor.written.text.prefix(80)) only in the reader's schema",
            fix: "Remove `multipleOf`, or use a divisor of the writer's `multipleOf`.")
    }
}
