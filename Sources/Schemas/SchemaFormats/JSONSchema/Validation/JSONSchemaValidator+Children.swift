internal import Model
internal import TextFormats

extension JSONSchemaValidator {
    mutating func validateItems(
        _ items: [JSONValue], against id: NodeID, _ evaluated: inout EvaluatedPositions
    )
        throws(PayloadError) -> ValidationFailure?
    {
        guard let keywords = graph.nodes[id].keywords.array else { return nil }
        if let problem = try checkArrayKeywords(items, keywords, id: id, &evaluated) {
            return ValidationFailure(node: id, problem: problem)
        }
        for (index, item) in items.enumerated() {
            let declared = index < keywords.prefix.count ? keywords.prefix[index] : keywords.rest
            guard let schema = declared ?? (evaluated.contains(index) ? nil : keywords.unevaluated)
            else { continue }
            if let violation = try validate(item, against: schema) {
                return violation.addingPathSegment("\(index)")
            }
            if graph.hasUnevaluatedKeywords { evaluated.insert(index) }
        }
        return nil
    }

    private mutating func checkArrayKeywords(
        _ items: [JSONValue], _ keywords: ArrayKeywords, id: NodeID,
        _ evaluated: inout EvaluatedPositions
    ) throws(PayloadError) -> String? {
        try consumeStepBudget(items.count / 16)
        if let problem = Self.countViolationMessage(
            count: items.count, of: "items", keywords.minItems, keywords.maxItems)
        {
            return problem
        }
        var seen: Set<JSONEqualityKey> = []
        for item in items where keywords.requiresUniqueItems {
            guard seen.insert(try instanceKey(of: item)).inserted else {
                return "has duplicate items"
            }
        }
        guard let contains = keywords.contains else { return nil }
        var matching: [Int] = []
        for (index, item) in items.enumerated() where try validate(item, against: contains) == nil {
            matching.append(index)
        }
        if graph.nodes[id].keywords.draft >= .draft2020 { evaluated.formUnion(matching) }
        return Self.countViolationMessage(
            count: matching.count, of: "items that match the `contains` schema",
            keywords.minContains ?? 1,
            keywords.maxContains)
    }

    mutating func validate(
        object: JSONValue, against id: NodeID, _ evaluated: inout EvaluatedPositions
    )
        throws(PayloadError) -> ValidationFailure?
    {
        guard let keywords = graph.nodes[id].keywords.object, let members = object.members else {
            return nil
        }
        try consumeStepBudget(
            members.reduce(keywords.dependentSchemas.count) {
                $0 + 1 + $1.name.utf8.count / Self.instructionsPerStep
            })
        let names = Set(members.map { Identifier($0.name) })
        if let problem = try checkPropertyNames(names, keywords) {
            return ValidationFailure(node: id, problem: problem)
        }
        for (name, schema) in keywords.dependentSchemas where names.contains(name) {
            if let violation = try applySchema(schema, to: object, &evaluated) { return violation }
        }
        for (index, member) in members.enumerated() {
            if let schema = keywords.names,
                try validate(.string(member.name), against: schema) != nil
            {
                return ValidationFailure(
                    node: schema, problem: "has a name that propertyNames rejects"
                )
                .addingPathSegment(member.name)
            }
            var schemas = try declaredSchemas(ofProperty: Identifier(member.name), in: keywords)
            if schemas.isEmpty,
                let fallback = keywords.additional
                    ?? (evaluated.contains(index) ? nil : keywords.unevaluated)
            {
                schemas = [fallback]
            }
            for schema in schemas {
                if let violation = try validate(member.value, against: schema) {
                    return violation.addingPathSegment(member.name)
                }
                if graph.hasUnevaluatedKeywords { evaluated.insert(index) }
            }
        }
        return nil
    }

    /// Returns the subschemas in `properties` and `patternProperties` that apply to the property `name`.
    mutating func declaredSchemas(ofProperty name: Identifier, in keywords: ObjectKeywords)
        throws(PayloadError) -> [NodeID]
    {
        var schemas = keywords.propertiesByName[name].map { [$0] } ?? []
        for (pattern, schema) in keywords.patterns where try matchesPattern(name.text, pattern) {
            schemas.append(schema)
        }
        return schemas
    }

    private mutating func checkPropertyNames(_ names: Set<Identifier>, _ keywords: ObjectKeywords)
        throws(PayloadError) -> String?
    {
        let dependents = keywords.dependentRequired.filter { names.contains($0.name) }.flatMap(
            \.required)
        let required = keywords.required + dependents
        try consumeStepBudget(
            required.reduce(keywords.dependentRequired.count) {
                $0 + 1 + $1.utf8.count / Self.instructionsPerStep
            })
        if let missing = required.first(where: { !names.contains($0) }) {
            return "lacks the required property \"\(missing.text.prefix(80))\""
        }
        return Self.countViolationMessage(
            count: names.count, of: "properties", keywords.minProperties, keywords.maxProperties)
    }
}
