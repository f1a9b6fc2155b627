internal import Patterns
internal import TextFormats

extension JSONSchemaValidator {
    /// Checks the keywords that contain no subschema and apply to the instance as a whole. Returns the problem, if any.
    mutating func checkAssertions(_ node: SchemaNode, _ instance: JSONValue) throws(PayloadError)
        -> String?
    {
        guard !node.keywords.rejectsEverything else { return "is not allowed" }
        if node.keywords.isMetaSchema {
            return try checkAgainstMetaSchema(instance, draft: node.keywords.draft)
        }
        if let number = instance.number { try consumeStepBudget(number.text.utf8.count / 16) }
        if let types = node.keywords.types,
            !types.contains(where: { Self.hasType(instance, $0, draft: node.keywords.draft) })
        {
            return "is not of type \(types.map(\.rawValue).joined(separator: " or "))"
        }
        for allowed in node.keywords.allowedValues
        where !allowed.keys.contains(try instanceKey(of: instance)) {
            return "is not one of the allowed values"
        }
        if let number = instance.number, let keywords = node.keywords.number {
            return Self.checkNumberKeywords(ExactNumber(number), keywords)
        }
        if let text = instance.string, let keywords = node.keywords.string {
            return try checkStringKeywords(text, keywords)
        }
        return nil
    }

    mutating func instanceKey(of instance: JSONValue) throws(PayloadError) -> JSONEqualityKey {
        let key = JSONEqualityKey(instance)
        try consumeStepBudget(1 + key.bytes.count / 16)
        return key
    }

    mutating func matchesPattern(_ text: String, _ pattern: SchemaPattern) throws(PayloadError)
        -> Bool
    {
        let instructions = pattern.compiled.steps(forLength: text.utf8.count)
        try consumeStepBudget(1 + instructions / (patternDiscount * Self.instructionsPerStep))
        do {
            return try pattern.compiled.occurs(in: text)
        } catch {
            throw PayloadError(
                "The pattern \"\(pattern.text.prefix(80))\" needs backtracking, "
                    + "and exceeds the backtracking limit for this value."
            )
        }
    }

    /// Returns a description of the violation if `count` is outside the bounds, and otherwise nil.
    static func countViolationMessage(count: Int, of unit: String, _ minimum: Int?, _ maximum: Int?)
        -> String?
    {
        if let minimum, count < minimum { return "has fewer than \(minimum) \(unit)" }
        if let maximum, count > maximum { return "has more than \(maximum) \(unit)" }
        return nil
    }

    private static func hasType(_ instance: JSONValue, _ type: InstanceType, draft: JSONSchemaDraft)
        -> Bool
    {
        switch instance {
        case .null: type == .null
        case .bool: type == .boolean
        case .string: type == .string
        case .array: type == .array
        case .object: type == .object
        case .number(let number):
            // Draft 4 does not count 1.0 as an integer.
            type == .number
                || type == .integer
                    && (!number.text.utf8.contains { ".eE".utf8.contains($0) }
                        || draft > .draft4 && ExactNumber(number).isInteger)
        }
    }

    private static func checkNumberKeywords(_ number: ExactNumber, _ keywords: NumberKeywords)
        -> String?
    {
        func boundText(_ bound: NumericBound) -> Substring { bound.written.text.prefix(80) }
        if let bound = keywords.minimum, number < bound.value {
            return "is less than \(boundText(bound))"
        }
        if let bound = keywords.maximum, number > bound.value {
            return "is greater than \(boundText(bound))"
        }
        if let bound = keywords.exclusiveMinimum, number <= bound.value {
            return "is not greater than \(boundText(bound))"
        }
        if let bound = keywords.exclusiveMaximum, number >= bound.value {
            return "is not less than \(boundText(bound))"
        }
        if let bound = keywords.multipleOf, !number.isMultiple(of: bound.value) {
            return "is not a multiple of \(boundText(bound))"
        }
        return nil
    }

    private mutating func checkStringKeywords(_ text: String, _ keywords: StringKeywords)
        throws(PayloadError)
        -> String?
    {
        try consumeStepBudget(text.utf8.count / Self.instructionsPerStep)
        let length = text.unicodeScalars.count
        if let problem = Self.countViolationMessage(
            count: length, of: "characters", keywords.minLength, keywords.maxLength)
        {
            return problem
        }
        guard let pattern = keywords.pattern, try !matchesPattern(text, pattern) else { return nil }
        return "does not match the pattern \"\(pattern.text.prefix(80))\""
    }

    /// Validates an instance against a meta-schema. The instance is valid if it compiles as a schema.
    private mutating func checkAgainstMetaSchema(_ instance: JSONValue, draft: JSONSchemaDraft)
        throws(PayloadError)
        -> String?
    {
        _ = try instanceKey(of: instance)
        var compiler = SchemaCompiler(references: [], isStrict: true)
        var problem: String?
        do {
            _ = try compiler.addDocument(instance, name: "", draft: draft)
        } catch {
            problem = "is not a valid schema (\(error))"
        }
        try consumeStepBudget(compiler.work / 16 + 16 * compiler.nodes.count)
        return problem
    }
}
