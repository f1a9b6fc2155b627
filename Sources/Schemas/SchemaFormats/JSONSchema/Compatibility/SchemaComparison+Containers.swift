internal import Model

extension SchemaComparison {
    /// The way in which an object or a tuple schema treats the properties or items that it does not declare.
    private enum ContentModel {
        case open, closed
        case partiallyOpen(NodeID)
    }

    private func contentModel(_ node: NodeID?, _ side: SchemaRole) -> ContentModel {
        let facet = schemas.facet(node, side)
        return facet.kind == .anything
            ? .open : facet.kind == .nothing ? .closed : .partiallyOpen(facet.node)
    }

    mutating func compareObjects(
        _ old: ObjectKeywords, _ new: ObjectKeywords, _ found: inout FacetDifferences
    )
        throws(PayloadError)
    {
        try consumeStepBudget(
            hashing: old.required + new.required + (old.properties + new.properties).map(\.name))
        let newlyRequired = Set(new.required).subtracting(old.required)
        for (name, node) in old.properties {
            if let other = new.propertiesByName[name] {
                found.add(try compare(node, other, in: found), at: .property(name))
            } else if policy == .strict {
                try compareRemovedMember(
                    .property(name), node,
                    with: try contentModel(for: name, in: new, found.reader.side), &found)
            }
        }
        for (name, node) in new.properties {
            let isAdded = old.propertiesByName[name] == nil
            let isMissing = newlyRequired.contains(name) && !hasDefault(node, found.reader.side)
            let model = isAdded ? try contentModel(for: name, in: old, found.writer.side) : .closed
            if isAdded, policy == .strict {
                try compareAddedMember(
                    .property(name), node, with: model, isRequired: newlyRequired.contains(name),
                    &found)
            }
            guard isMissing else { continue }
            let addedKind = if case .open = model { "OPEN" } else { "UNOPEN" }
            found.add(
                isAdded
                    ? "REQUIRED_PROPERTY_ADDED_TO_\(addedKind)_CONTENT_MODEL"
                    : "REQUIRED_ATTRIBUTE_ADDED",
                at: "required/\(name)",
                "may lack the property \"\(name)\", which the reader's schema requires",
                fix: "Give \"\(name)\" a default, or remove it from `required`.")
        }
        try compareUndeclaredMembers(
            old.additional, new.additional, at: .property("additional"), &found)
        try compareDependencies(old, new, &found)
        found.compareBound(
            "maxProperties", kind: "MAX_PROPERTIES", old.maxProperties, new.maxProperties)
        found.compareBound(
            "minProperties", kind: "MIN_PROPERTIES", old.minProperties, new.minProperties)
        let hasUndeclaredRequired = newlyRequired.contains { new.propertiesByName[$0] == nil }
        if hasUndeclaredRequired || new.names != nil || new.unevaluated != nil
            || !new.patterns.isEmpty
        {
            found.addUncheckedKeywords(
                "`required`, `patternProperties`, `propertyNames` or `unevaluatedProperties`")
        }
    }

    mutating func compareArrays(
        _ old: ArrayKeywords, _ new: ArrayKeywords, _ found: inout FacetDifferences
    )
        throws(PayloadError)
    {
        let count = max(old.prefix.count, new.prefix.count)
        for index in 0..<count {
            if index >= old.prefix.count {
                try compareAddedMember(
                    .item(index), new.prefix[index],
                    with: contentModel(old.rest, found.writer.side), &found)
            } else if index >= new.prefix.count {
                try compareRemovedMember(
                    .item(index), old.prefix[index],
                    with: contentModel(new.rest, found.reader.side), &found)
            } else {
                found.add(
                    try compare(old.prefix[index], new.prefix[index], in: found), at: .item(index))
            }
        }
        if found.isCompatible, old.prefix.isEmpty,
            case .partiallyOpen = contentModel(old.rest, found.writer.side),
            new.prefix.contains(where: { schemas.facet($0, found.reader.side).kind != .anything })
        {
            // Confluent's registry treats the writer's list as open here, regardless of its `items` schema.
            found.add(
                "ITEM_ADDED_TO_OPEN_CONTENT_MODEL", at: "items",
                "is a list in the writer's schema and a tuple in the reader's",
                fix: "Keep one schema for all items.")
        }
        try compareUndeclaredMembers(old.rest, new.rest, at: .item(count), &found)
        try compareUndeclaredMembers(old.ignoredRest, new.ignoredRest, at: .item(count), &found)
        found.compareBound("maxContains", kind: "MAX_CONTAINS", old.maxContains, new.maxContains)
        found.compareBound("minContains", kind: "MIN_CONTAINS", old.minContains, new.minContains)
        found.compareBound("maxItems", kind: "MAX_ITEMS", old.maxItems, new.maxItems)
        found.compareBound("minItems", kind: "MIN_ITEMS", old.minItems, new.minItems)
        if new.requiresUniqueItems, !old.requiresUniqueItems {
            found.add(
                "UNIQUE_ITEMS_ADDED", at: "uniqueItems",
                "must have unique items only in the reader's schema",
                fix: "Remove `uniqueItems`.")
        }
        if new.contains != nil || new.unevaluated != nil {
            found.addUncheckedKeywords("`contains` or `unevaluatedItems`")
        }
    }

    private mutating func consumeStepBudget(hashing names: [Identifier]) throws(PayloadError) {
        try validator.consumeStepBudget(
            names.reduce(0) { $0 + 1 + $1.utf8.count / JSONSchemaValidator.instructionsPerStep })
    }

    private func hasDefault(_ node: NodeID, _ side: SchemaRole) -> Bool {
        schemas[side].nodes[node].keywords.defaultValue != nil
            || schemas[schemas.facet(node, side)].keywords.defaultValue != nil
    }

    /// Returns the content model that applies to a property that is not in the object's `properties`.
    private mutating func contentModel(
        for name: Identifier, in object: ObjectKeywords, _ side: SchemaRole
    ) throws(PayloadError) -> ContentModel {
        contentModel(
            try validator.declaredSchemas(ofProperty: name, in: object).first ?? object.additional,
            side)
    }

    /// Checks a property or an item that only the reader declares against the writer's content model.
    private mutating func compareAddedMember(
        _ step: JSONSchemaDifference.PathStep, _ node: NodeID, with model: ContentModel,
        isRequired: Bool = false,
        _ found: inout FacetDifferences
    ) throws(PayloadError) {
        let cover: NodeID? = if case .partiallyOpen(let cover) = model { cover } else { nil }
        if case .closed = model { return }
        let result = try compare(cover, node, in: found)
        guard !result.isCompatible else { return }
        var added = FacetDifferences(writer: result.writer, reader: result.reader)
        let isOptionalProperty = step.noun == "PROPERTY" && cover == nil && !isRequired
        added.add(
            (isOptionalProperty ? "OPTIONAL_" : "")
                + "\(step.noun)_ADDED_\(cover == nil ? "TO_OPEN" : "NOT_COVERED_BY_PARTIALLY_OPEN")_CONTENT_MODEL",
            "is declared only by the reader's schema, and the writer's schema permits other values for it",
            fix:
                "Set `\(step.additionalKeyword)` to false from the first version of a subject. "
                + "For an existing subject, use the compatibility level FORWARD or the compatibility policy LENIENT."
        )
        found.add(added, at: step)
    }

    /// Checks a property or an item that only the writer declares against the reader's content model.
    private mutating func compareRemovedMember(
        _ step: JSONSchemaDifference.PathStep, _ node: NodeID, with model: ContentModel,
        _ found: inout FacetDifferences
    ) throws(PayloadError) {
        let cover: NodeID? = if case .partiallyOpen(let cover) = model { cover } else { nil }
        let (writer, reader) = (
            schemas.facet(node, found.writer.side), schemas.facet(cover, found.reader.side)
        )
        if case .open = model { return }
        if try cover == nil ? writer.kind == .nothing : compare(writer, reader).isCompatible {
            return
        }
        var removed = FacetDifferences(writer: writer, reader: reader)
        removed.add(
            "\(step.noun)_REMOVED_\(cover == nil ? "FROM_CLOSED" : "NOT_COVERED_BY_PARTIALLY_OPEN")_CONTENT_MODEL",
            "is declared only by the writer's schema, and the reader's `\(step.additionalKeyword)` rejects it",
            fix:
                "Keep the field's declaration, or change `\(step.additionalKeyword)` to accept the field."
        )
        found.add(removed, at: step)
    }

    /// Compares the schemas of the undeclared properties or items.
    private mutating func compareUndeclaredMembers(
        _ old: NodeID?, _ new: NodeID?, at step: JSONSchemaDifference.PathStep,
        _ found: inout FacetDifferences
    ) throws(PayloadError) {
        let result = try compare(old, new, in: found)
        guard !result.isCompatible,
            result.writer.kind == .anything || result.reader.kind == .nothing
        else {
            return found.add(result, at: step)
        }
        let isProperty = if case .property = step { true } else { false }
        let isClosed = result.reader.kind == .nothing
        guard !(policy == .lenient && isProperty && isClosed) else { return }
        found.add(
            "ADDITIONAL_\(isProperty ? "PROPERTIES" : "ITEMS")_\(isClosed ? "REMOVED" : "NARROWED")",
            at: step.additionalKeyword,
            "may have undeclared \(isProperty ? "properties" : "items") that the reader's schema rejects",
            fix: "Keep the writer's value of `\(step.additionalKeyword)` in the reader's schema.")
    }

    private mutating func compareDependencies(
        _ old: ObjectKeywords, _ new: ObjectKeywords, _ found: inout FacetDifferences
    ) throws(PayloadError) {
        let lists = old.dependentRequired + new.dependentRequired
        try consumeStepBudget(hashing: lists.flatMap { [$0.name] + $0.required })
        try consumeStepBudget(hashing: (old.dependentSchemas + new.dependentSchemas).map(\.name))
        let oldLists = Dictionary(old.dependentRequired.map { ($0.name, Set($0.required)) }) {
            $0.union($1)
        }
        for (name, required) in new.dependentRequired
        where oldLists[name]?.isSuperset(of: required) != true {
            let change =
                oldLists[name].map { $0.isSubset(of: required) ? "EXTENDED" : "CHANGED" } ?? "ADDED"
            found.add(
                "DEPENDENCY_ARRAY_\(change)", at: "dependencies/\(name)",
                "needs more properties in the reader's schema if \"\(name)\" is present",
                fix: "Remove the added property dependency from the reader's schema.")
        }
        let oldSchemas = Dictionary(old.dependentSchemas.map { ($0.name, $0.node) }) { first, _ in
            first
        }
        for (name, node) in new.dependentSchemas {
            if let other = oldSchemas[name] {
                found.add(try compare(other, node, in: found))
            } else {
                found.add(
                    "DEPENDENCY_SCHEMA_ADDED", at: "dependencies/\(name)",
                    "has a schema that depends on \"\(name)\" only in the reader's schema",
                    fix: "Remove the added property dependency from the reader's schema.")
            }
        }
    }
}

extension JSONSchemaDifference.PathStep {
    fileprivate var noun: String { if case .property = self { "PROPERTY" } else { "ITEM" } }

    fileprivate var additionalKeyword: String {
        if case .property = self { "additionalProperties" } else { "additionalItems" }
    }
}

extension FacetDifferences {
    fileprivate mutating func addUncheckedKeywords(_ keywords: String) {
        add(
            "UNCHECKED_KEYWORD_CHANGED", "has values that the reader's \(keywords) rejects",
            fix: "Do not change these keywords between the versions of the schema.",
            severity: .warning)
    }
}
