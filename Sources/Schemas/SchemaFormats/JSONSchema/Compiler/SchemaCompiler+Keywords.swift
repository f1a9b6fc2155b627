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
    mutating func read(_ source: KeywordSource, into node: inout Keywords) throws(SchemaError) {
        for keyword in ["definitions", "$defs"] {
            for member in source[keyword]?.members ?? [] where member.value.members != nil {
                _ = try child(
                    member.value, "\(keyword)/\(JSONPointer.escape(member.name))", of: node)
            }
        }
        if let uri = try source.string("$ref") {
            node.references.append(Reference(uri: uri, isDynamic: false))
        }
        node.defaultValue = source["default"]
        node.examples = source["examples"]?.array ?? []
        if node.draft <= .draft7, !node.references.isEmpty { return }
        if node.draft >= .draft2019,
            let uri = try source.string(node.draft == .draft2019 ? "$recursiveRef" : "$dynamicRef")
        {
            node.references.append(Reference(uri: uri, isDynamic: true))
        }
        try readApplicators(source, into: &node)
        if resources[node.resource].validates {
            node.types = try source.types()
            let constant = node.draft >= .draft6 ? source["const"].map { [$0] } : nil
            node.allowedValues = [try source.value("enum", "an array", \.array), constant]
                .compactMap {
                    $0.map(AllowedValues.init)
                }
        }
        for type in [InstanceType.number, .string, .array, .object] {
            do {
                try read(source, for: type, into: &node)
            } catch {
                // Keywords for another type have no effect. An example is draft 3's `"required": true` on a string.
                let applies =
                    node.types?.contains { $0 == type || ($0 == .integer && type == .number) }
                    != false
                if isStrict && applies || work > Self.workMax || nodes.count >= Self.nodesMax {
                    throw error
                }
            }
        }
    }

    private mutating func read(
        _ source: KeywordSource, for type: InstanceType, into node: inout Keywords
    ) throws(SchemaError) {
        let validates = resources[node.resource].validates
        if type == .number, validates, source.hasAny(of: Self.numberKeywords) {
            node.number = try Self.number(source, draft: node.draft)
        } else if type == .string, validates, source.hasAny(of: Self.stringKeywords) {
            var string = StringKeywords(
                minLength: try source.count("minLength"), maxLength: try source.count("maxLength"))
            if let text = try source.string("pattern") {
                string.pattern = try pattern(text, at: node.location)
            }
            node.string = string
        } else if type == .array, source.hasAny(of: Self.arrayKeywords) {
            node.array = try array(source, of: node)
        } else if type == .object, source.hasAny(of: Self.objectKeywords) {
            node.object = try object(source, of: node)
        }
    }

    private mutating func readApplicators(_ source: KeywordSource, into node: inout Keywords)
        throws(SchemaError)
    {
        node.allOf = try children(source, "allOf", of: node)
        node.anyOf = try children(source, "anyOf", of: node)
        node.oneOf = try children(source, "oneOf", of: node)
        node.not = try child(source, "not", of: node)
        guard node.draft >= .draft7 else { return }
        let (then, otherwise) = (
            try child(source, "then", of: node), try child(source, "else", of: node)
        )
        node.condition = try child(source, "if", of: node).map { ($0, then, otherwise) }
    }

    private static func number(_ source: KeywordSource, draft: Draft) throws(SchemaError)
        -> NumberKeywords
    {
        var number = NumberKeywords(
            minimum: try source.number("minimum"), maximum: try source.number("maximum"))
        let divisor = "a positive number with at most \(ExactNumber.divisorDigitsMax) digits"
        number.multipleOf = try source.value("multipleOf", divisor) { json in
            json.number.map(NumericBound.init).flatMap {
                $0.value.sign > 0 && $0.value.digits.count <= ExactNumber.divisorDigitsMax
                    ? $0 : nil
            }
        }
        guard draft == .draft4 else {
            number.exclusiveMinimum = try source.number("exclusiveMinimum")
            number.exclusiveMaximum = try source.number("exclusiveMaximum")
            return number
        }
        if try source.value("exclusiveMinimum", "a boolean", \.bool) == true {
            number.exclusiveMinimum = number.minimum
        }
        if try source.value("exclusiveMaximum", "a boolean", \.bool) == true {
            number.exclusiveMaximum = number.maximum
        }
        return number
    }

    private mutating func array(_ source: KeywordSource, of node: Keywords) throws(SchemaError)
        -> ArrayKeywords
    {
        var array = ArrayKeywords(
            minItems: try source.count("minItems"), maxItems: try source.count("maxItems"))
        array.requiresUniqueItems = try source.value("uniqueItems", "a boolean", \.bool) ?? false
        if node.draft < .draft2020, source["items"]?.array != nil {
            array.prefix = try children(source, "items", of: node) ?? []
            array.rest = try child(source, "additionalItems", of: node)
        } else {
            if node.draft >= .draft2020 {
                array.prefix = try children(source, "prefixItems", of: node) ?? []
            }
            array.rest = try child(source, "items", of: node)
            array.ignoredRest = try child(source, "additionalItems", of: node)
        }
        if node.draft >= .draft6 { array.contains = try child(source, "contains", of: node) }
        guard node.draft >= .draft2019 else { return array }
        (array.minContains, array.maxContains) = (
            try source.count("minContains"), try source.count("maxContains")
        )
        array.unevaluated = try child(source, "unevaluatedItems", of: node)
        if array.unevaluated != nil { hasUnevaluatedKeywords = true }
        return array
    }

    private mutating func object(_ source: KeywordSource, of node: Keywords) throws(SchemaError)
        -> ObjectKeywords
    {
        var object = ObjectKeywords(
            minProperties: try source.count("minProperties"),
            maxProperties: try source.count("maxProperties"))
        object.required =
            try source.value("required", "an array of names", KeywordSource.names) ?? []
        for member in try source.members("properties") {
            let id = try child(
                member.value, "properties/\(JSONPointer.escape(member.name))", of: node)
            object.properties.append((Identifier(member.name), id))
            object.propertiesByName[Identifier(member.name)] = id
        }
        for member in try source.members("patternProperties") {
            let id = try child(
                member.value, "patternProperties/\(JSONPointer.escape(member.name))", of: node)
            object.patterns.append((try pattern(member.name, at: node.location), id))
        }
        for keyword in ["dependencies"]
            + (node.draft >= .draft2019 ? ["dependentRequired", "dependentSchemas"] : [])
        {
            for member in try source.members(keyword) {
                if let names = KeywordSource.names(in: member.value) {
                    object.dependentRequired.append((Identifier(member.name), names))
                } else {
                    let id = try child(
                        member.value, "\(keyword)/\(JSONPointer.escape(member.name))", of: node)
                    object.dependentSchemas.append((Identifier(member.name), id))
                }
            }
        }
        object.additional = try child(source, "additionalProperties", of: node)
        if node.draft >= .draft6 { object.names = try child(source, "propertyNames", of: node) }
        if node.draft >= .draft2019 {
            object.unevaluated = try child(source, "unevaluatedProperties", of: node)
        }
        if object.unevaluated != nil { hasUnevaluatedKeywords = true }
        return object
    }

    private mutating func child(_ json: JSONValue, _ path: String, of parent: Keywords)
        throws(SchemaError) -> NodeID
    {
        try add(json, at: "\(parent.location)/\(path)", resource: parent.resource)
    }

    private mutating func child(_ source: KeywordSource, _ keyword: String, of parent: Keywords)
        throws(SchemaError) -> NodeID?
    {
        guard let json = source[keyword] else { return nil }
        return try child(json, keyword, of: parent)
    }

    private mutating func children(
        _ source: KeywordSource, _ keyword: String, of parent: Keywords
    ) throws(SchemaError) -> [NodeID]? {
        guard let elements = try source.value(keyword, "an array of schemas", \.array) else {
            return nil
        }
        var ids: [NodeID] = []
        for (index, element) in elements.enumerated() {
            ids.append(try child(element, "\(keyword)/\(index)", of: parent))
        }
        return ids
    }
}
