internal import Model
internal import TextFormats

extension SchemaCompiler {
    private static let numberKeywords = [
        "minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf",
    ]
    private static let stringKeywords = ["minLength", "maxLength", "pattern"]
    private static let arrayKeywords = [
        "items", "prefixItems", "additionalItems", "unevaluatedItems", "contains", "minItems",
        "maxItems", "uniqueItems",
    ]
    private static let objectKeywords = [
        "properties", "patternProperties", "additionalProperties", "unevaluatedProperties",
        "propertyNames", "required",
        "dependencies", "dependentRequired", "dependentSchemas", "minProperties", "maxProperties",
    ]

    /// Reads the keywords of one subschema, and compiles the subschemas that they contain.
    mutating func readKeywords(_ source: SchemaKeywordReader, into node: inout SubschemaKeywords)
        throws(SchemaError)
    {
        for keyword in ["definitions", "$defs"] {
            for member in source[keyword]?.members ?? [] where member.value.members != nil {
                _ = try compileChild(
                    member.value, "\(keyword)/\(JSONPointer.escape(member.name))", of: node)
            }
        }
        if let uri = try source.stringValue("$ref") {
            node.references.append(SubschemaReference(uri: uri, isDynamic: false))
        }
        node.defaultValue = source["default"]
        node.examples = source["examples"]?.array ?? []
        if node.draft <= .draft7, !node.references.isEmpty { return }
        if node.draft >= .draft2019,
            let uri = try source.stringValue(
                node.draft == .draft2019 ? "$recursiveRef" : "$dynamicRef")
        {
            node.references.append(SubschemaReference(uri: uri, isDynamic: true))
        }
        try readApplicators(source, into: &node)
        if resources[node.resource].validates {
            node.types = try source.declaredTypes()
            let constant = node.draft >= .draft6 ? source["const"].map { [$0] } : nil
            node.allowedValues = [try source.convertedValue("enum", "an array", \.array), constant]
                .compactMap {
                    $0.map(AllowedValues.init)
                }
        }
        for type in [InstanceType.number, .string, .array, .object] {
            do {
                try readKeywords(source, for: type, into: &node)
            } catch {
                // Ignore an invalid keyword that applies only to another type, such as `"required": true` on a string.
                let applies =
                    node.types?.contains { $0 == type || ($0 == .integer && type == .number) }
                    != false
                if isStrict && applies || work > Self.workMax || nodes.count >= Self.nodesMax {
                    throw error
                }
            }
        }
    }

    private mutating func readKeywords(
        _ source: SchemaKeywordReader, for type: InstanceType, into node: inout SubschemaKeywords
    ) throws(SchemaError) {
        let validates = resources[node.resource].validates
        if type == .number, validates, source.hasAny(of: Self.numberKeywords) {
            node.number = try Self.readNumberKeywords(source, draft: node.draft)
        } else if type == .string, validates, source.hasAny(of: Self.stringKeywords) {
            var string = StringKeywords(
                minLength: try source.nonNegativeInteger("minLength"),
                maxLength: try source.nonNegativeInteger("maxLength"))
            if let text = try source.stringValue("pattern") {
                string.pattern = try compilePattern(text, at: node.location)
            }
            node.string = string
        } else if type == .array, source.hasAny(of: Self.arrayKeywords) {
            node.array = try readArrayKeywords(source, of: node)
        } else if type == .object, source.hasAny(of: Self.objectKeywords) {
            node.object = try readObjectKeywords(source, of: node)
        }
    }

    private mutating func readApplicators(
        _ source: SchemaKeywordReader, into node: inout SubschemaKeywords
    )
        throws(SchemaError)
    {
        node.allOf = try compileChildren(source, "allOf", of: node)
        node.anyOf = try compileChildren(source, "anyOf", of: node)
        node.oneOf = try compileChildren(source, "oneOf", of: node)
        node.not = try compileChild(source, "not", of: node)
        guard node.draft >= .draft7 else { return }
        let (then, otherwise) = (
            try compileChild(source, "then", of: node), try compileChild(source, "else", of: node)
        )
        node.condition = try compileChild(source, "if", of: node).map { ($0, then, otherwise) }
    }

    private static func readNumberKeywords(_ source: SchemaKeywordReader, draft: JSONSchemaDraft)
        throws(SchemaError)
        -> NumberKeywords
    {
        var number = NumberKeywords(
            minimum: try source.numericBound("minimum"), maximum: try source.numericBound("maximum")
        )
        let divisor = "a positive number with at most \(ExactNumber.divisorDigitsMax) digits"
        number.multipleOf = try source.convertedValue("multipleOf", divisor) { json in
            json.number.map(NumericBound.init).flatMap {
                $0.value.sign > 0 && $0.value.digits.count <= ExactNumber.divisorDigitsMax
                    ? $0 : nil
            }
        }
        guard draft == .draft4 else {
            number.exclusiveMinimum = try source.numericBound("exclusiveMinimum")
            number.exclusiveMaximum = try source.numericBound("exclusiveMaximum")
            return number
        }
        if try source.convertedValue("exclusiveMinimum", "a boolean", \.bool) == true {
            number.exclusiveMinimum = number.minimum
        }
        if try source.convertedValue("exclusiveMaximum", "a boolean", \.bool) == true {
            number.exclusiveMaximum = number.maximum
        }
        return number
    }

    private mutating func readArrayKeywords(
        _ source: SchemaKeywordReader, of node: SubschemaKeywords
    )
        throws(SchemaError)
        -> ArrayKeywords
    {
        var array = ArrayKeywords(
            minItems: try source.nonNegativeInteger("minItems"),
            maxItems: try source.nonNegativeInteger("maxItems"))
        array.requiresUniqueItems =
            try source.convertedValue("uniqueItems", "a boolean", \.bool) ?? false
        if node.draft < .draft2020, source["items"]?.array != nil {
            array.prefix = try compileChildren(source, "items", of: node) ?? []
            array.rest = try compileChild(source, "additionalItems", of: node)
        } else {
            if node.draft >= .draft2020 {
                array.prefix = try compileChildren(source, "prefixItems", of: node) ?? []
            }
            array.rest = try compileChild(source, "items", of: node)
            array.ignoredRest = try compileChild(source, "additionalItems", of: node)
        }
        if node.draft >= .draft6 { array.contains = try compileChild(source, "contains", of: node) }
        guard node.draft >= .draft2019 else { return array }
        (array.minContains, array.maxContains) = (
            try source.nonNegativeInteger("minContains"),
            try source.nonNegativeInteger("maxContains")
        )
        array.unevaluated = try compileChild(source, "unevaluatedItems", of: node)
        if array.unevaluated != nil { hasUnevaluatedKeywords = true }
        return array
    }

    private mutating func readObjectKeywords(
        _ source: SchemaKeywordReader, of node: SubschemaKeywords
    )
        throws(SchemaError)
        -> ObjectKeywords
    {
        var object = ObjectKeywords(
            minProperties: try source.nonNegativeInteger("minProperties"),
            maxProperties: try source.nonNegativeInteger("maxProperties"))
        object.required =
            try source.convertedValue(
                "required", "an array of names", SchemaKeywordReader.stringElements)
            ?? []
        for member in try source.objectMembers("properties") {
            let id = try compileChild(
                member.value, "properties/\(JSONPointer.escape(member.name))", of: node)
            object.properties.append((Identifier(member.name), id))
            object.propertiesByName[Identifier(member.name)] = id
        }
        for member in try source.objectMembers("patternProperties") {
            let id = try compileChild(
                member.value, "patternProperties/\(JSONPointer.escape(member.name))", of: node)
            object.patterns.append((try compilePattern(member.name, at: node.location), id))
        }
        for keyword in ["dependencies"]
            + (node.draft >= .draft2019 ? ["dependentRequired", "dependentSchemas"] : [])
        {
            for member in try source.objectMembers(keyword) {
                if let names = SchemaKeywordReader.stringElements(in: member.value) {
                    object.dependentRequired.append((Identifier(member.name), names))
                } else {
                    let id = try compileChild(
                        member.value, "\(keyword)/\(JSONPointer.escape(member.name))", of: node)
                    object.dependentSchemas.append((Identifier(member.name), id))
                }
            }
        }
        object.additional = try compileChild(source, "additionalProperties", of: node)
        if node.draft >= .draft6 {
            object.names = try compileChild(source, "propertyNames", of: node)
        }
        if node.draft >= .draft2019 {
            object.unevaluated = try compileChild(source, "unevaluatedProperties", of: node)
        }
        if object.unevaluated != nil { hasUnevaluatedKeywords = true }
        return object
    }

    private mutating func compileChild(
        _ json: JSONValue, _ path: String, of parent: SubschemaKeywords
    )
        throws(SchemaError) -> NodeID
    {
        try compileSubschema(json, at: "\(parent.location)/\(path)", resource: parent.resource)
    }

    private mutating func compileChild(
        _ source: SchemaKeywordReader, _ keyword: String, of parent: SubschemaKeywords
    )
        throws(SchemaError) -> NodeID?
    {
        guard let json = source[keyword] else { return nil }
        return try compileChild(json, keyword, of: parent)
    }

    private mutating func compileChildren(
        _ source: SchemaKeywordReader, _ keyword: String, of parent: SubschemaKeywords
    ) throws(SchemaError) -> [NodeID]? {
        guard let elements = try source.convertedValue(keyword, "an array of schemas", \.array)
        else {
            return nil
        }
        var ids: [NodeID] = []
        for (index, element) in elements.enumerated() {
            ids.append(try compileChild(element, "\(keyword)/\(index)", of: parent))
        }
        return ids
    }
}
