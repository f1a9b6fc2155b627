internal import Bytes
internal import TextFormats

/// A parser of Avro schemas. The parser accepts the same schemas as Apache Avro's Java parser, because existing
/// registries contain every schema that the Java parser accepts.
struct AvroSchemaParser {
    private static let typeAttributes: Set = [
        "type", "name", "namespace", "doc", "aliases", "fields", "items", "values", "symbols",
        "size",
    ]
    private static let fieldAttributes: Set = [
        "name", "type", "doc", "default", "order", "aliases",
    ]

    private(set) var types: [AvroType] = []
    private var definitions: [String: (id: AvroTypeID, json: JSONValue)] = [:]
    private var isImporting = false
    private var validatesNames = false
    /// The total number of aliases in the look-up tables of all unions.
    private var indexedAliases = 0
    /// The limit on the cost of hashing non-ASCII names. A namespace is written once but is hashed at each use of a
    /// name, so each use counts against the limit.
    private var normalization = UnicodeNormalizationBudget()

    /// Parses one document, which may use the named types of the documents that this parser has already parsed.
    mutating func parse(
        _ text: String, isImported: Bool, validatesNames: Bool
    ) throws(SchemaError) -> AvroTypeID {
        isImporting = isImported
        self.validatesNames = validatesNames
        return try parseType(try JSONValue(schemaText: text), namespace: nil)
    }

    private func checkSizeAndCancellation() throws(SchemaError) {
        try SchemaCancellation.throwIfCancelled()
        guard types.count + indexedAliases <= AvroLimits.typesMax else {
            throw SchemaError(
                "The schema and its references have more than \(AvroLimits.typesMax) types and aliases in unions."
            )
        }
    }

    /// Charges the cost of hashing a name to the budget, and throws if the budget is exhausted.
    private mutating func charge(name: String) throws(SchemaError) {
        guard normalization.charge(name) else {
            throw SchemaError(
                "The names of the schema have too many combining marks or other non-ASCII characters."
            )
        }
    }

    private mutating func addType(_ type: AvroType) -> AvroTypeID {
        types.append(type)
        return AvroTypeID(index: types.count - 1)
    }

    private mutating func parseType(_ json: JSONValue, namespace: String?) throws(SchemaError)
        -> AvroTypeID
    {
        try checkSizeAndCancellation()
        if let branches = json.array { return try parseUnion(branches, namespace: namespace) }
        guard let keyword = json.string ?? json["type"]?.string else {
            throw SchemaError(
                "\(json.excerpt) is not an Avro type. "
                    + "A type is a name, a union, or an object whose \"type\" is a string."
            )
        }
        if let kind = AvroType.Kind.primitives[keyword] { return addUnnamedType(kind, json) }
        guard json.string == nil else { return try lookUpNamedType(keyword, namespace: namespace) }
        switch keyword {
        case "array":
            return addUnnamedType(
                .array(items: try parseType(json.requiredMember("items"), namespace: namespace)),
                json)
        case "map":
            return addUnnamedType(
                .map(values: try parseType(json.requiredMember("values"), namespace: namespace)),
                json)
        case "record", "error", "enum", "fixed":
            return try parseNamedType(keyword, json, namespace: namespace)
        default:
            return try lookUpNamedType(keyword, namespace: namespace)
        }
    }

    private mutating func addUnnamedType(_ kind: AvroType.Kind, _ json: JSONValue) -> AvroTypeID {
        var type = AvroType(kind)
        type.properties = json.properties(except: Self.typeAttributes)
        type.logicalType = AvroLogicalType(of: type)
        return addType(type)
    }

    private mutating func lookUpNamedType(_ text: String, namespace: String?) throws(SchemaError)
        -> AvroTypeID
    {
        let fullName = AvroName(text, namespace: namespace).fullName
        try charge(name: fullName)
        guard let definition = definitions[fullName] ?? definitions[text] else {
            throw SchemaError(
                "The type \(JSONValue.string(fullName).excerpt) is not defined. "
                    + "Define the type before its first use, or add a reference to a schema that defines the type."
            )
        }
        return definition.id
    }

    private mutating func parseUnion(_ branches: [JSONValue], namespace: String?)
        throws(SchemaError)
        -> AvroTypeID
    {
        var ids: [AvroTypeID] = []
        for branch in branches {
            guard branch.array == nil else {
                throw SchemaError("A union cannot directly contain another union.")
            }
            ids.append(try parseType(branch, namespace: namespace))
        }
        return try addUnion(of: ids)
    }

    private mutating func addUnion(of ids: [AvroTypeID]) throws(SchemaError) -> AvroTypeID {
        var union = AvroType(.union(ids))
        for (position, id) in ids.enumerated() {
            let branch = types[id.index]
            guard union.positions.updateValue(position, forKey: branch.label) == nil else {
                throw SchemaError("A union contains the type \(branch.label) twice.")
            }
            guard let name = branch.name else { continue }
            indexedAliases += branch.aliases.count
            try checkSizeAndCancellation()
            for alias in branch.aliases { try charge(name: alias.fullName) }
            let keyword = branch.kind.keyword
            let keys: [AvroType.BranchKey] =
                [.unqualified(keyword: keyword, name: name.name)]
                + branch.aliases.map { .alias(keyword: keyword, name: $0) }
            for key in keys where union.namedBranches[key] == nil {
                union.namedBranches[key] = position
            }
        }
        return addType(union)
    }

    // MARK: Named types

    private mutating func parseNamedType(
        _ keyword: String, _ json: JSONValue, namespace: String?
    ) throws(SchemaError) -> AvroTypeID {
        let name = try parseName(in: json, namespace: namespace)
        try charge(name: name.fullName)
        if let earlier = definitions[name.fullName] {
            // Allow an identical copy of an imported type, because generated schemas often repeat shared types.
            if types[earlier.id.index].isImported, earlier.json == json { return earlier.id }
            throw SchemaError(
                "The type \(name.fullName) is defined twice. Define the type once, and then use its name."
            )
        }
        let id = addType(try parseDeclaration(keyword, json, name: name))
        definitions[name.fullName] = (id, json)
        guard case .record = types[id.index].kind else { return id }
        guard let declarations = json["fields"]?.array else {
            throw SchemaError("The record \(name.fullName) needs an array of \"fields\".")
        }
        var fields: [AvroField] = []
        for declaration in declarations {
            let type = try parseType(declaration.requiredMember("type"), namespace: name.namespace)
            fields.append(try parseField(declaration, type: type, of: id, at: fields.count))
        }
        types[id.index].kind = .record(fields)
        return id
    }

    private func parseName(in json: JSONValue, namespace: String?) throws(SchemaError) -> AvroName {
        let name = AvroName(
            try json.requiredName(), namespace: json["namespace"]?.string ?? namespace)
        try validateName(name.name)
        try checkNameLength(name.fullName)
        guard AvroType.Kind.primitives[name.fullName] == nil else {
            throw SchemaError(
                "A named type cannot have the name of the primitive \(name.fullName).")
        }
        return name
    }

    /// Returns a named type, without the fields if it is a record.
    private func parseDeclaration(
        _ keyword: String, _ json: JSONValue, name: AvroName
    ) throws(SchemaError) -> AvroType {
        var type = AvroType(.record([]), name: name)
        type.doc = json["doc"]?.string
        type.aliases = try parseAliases(in: json).map { AvroName($0, namespace: name.namespace) }
        type.isError = keyword == "error"
        type.isImported = isImporting
        type.properties = json.properties(
            except: keyword == "enum" ? Self.typeAttributes.union(["default"]) : Self.typeAttributes
        )
        if keyword == "enum" { try addSymbols(in: json, to: &type) }
        if keyword == "fixed" {
            guard let size = json["size"]?.number.flatMap({ Int32($0.text) }), size >= 0 else {
                throw SchemaError(
                    "The fixed type \(name.fullName) needs a \"size\" from 0 to \(Int32.max).")
            }
            type.kind = .fixed(size: Int(size))
            type.logicalType = AvroLogicalType(of: type)
        }
        return type
    }

    private func addSymbols(in json: JSONValue, to type: inout AvroType) throws(SchemaError) {
        guard let symbols = json["symbols"]?.strings else {
            throw SchemaError(
                "The enum \(type.label) needs an array of strings as its \"symbols\".")
        }
        for (position, symbol) in symbols.enumerated() {
            try validateName(symbol)
            guard type.positions.updateValue(position, forKey: symbol) == nil else {
                throw SchemaError("The enum \(type.label) has the symbol \(symbol) twice.")
            }
        }
        type.kind = .enumeration(symbols: symbols)
        guard let symbol = json["default"]?.string else { return }
        type.defaultSymbol = type.positions[symbol]
        guard type.defaultSymbol != nil else {
            throw SchemaError("The default of the enum \(type.label) is not one of its symbols.")
        }
    }

    private mutating func parseField(
        _ json: JSONValue, type: AvroTypeID, of record: AvroTypeID, at position: Int
    ) throws(SchemaError) -> AvroField {
        var field = AvroField(name: try json.requiredName(), type: type)
        try validateName(field.name)
        guard types[record.index].positions.updateValue(position, forKey: field.name) == nil else {
            throw SchemaError(
                "The record \(types[record.index].label) has the field '\(field.name)' twice.")
        }
        field.doc = json["doc"]?.string
        field.aliases = try parseAliases(in: json)
        field.properties = json.properties(except: Self.fieldAttributes)
        field.defaultJSON = json["default"]
        if let text = field.defaultJSON?.string,
            ["float", "double"].contains(types[type.index].label),
            let number = Double(text).flatMap({ JSONNumber($0) })
        {
            field.defaultJSON = .number(number)
        }
        if let order = json["order"] {
            guard let text = order.string?.lowercased(),
                ["ascending", "descending", "ignore"].contains(text)
            else {
                throw SchemaError(
                    "The order of the field '\(field.name)' must be ascending, descending or ignore."
                )
            }
            field.order = text == "ascending" ? nil : text
        }
        return field
    }

    private func parseAliases(in json: JSONValue) throws(SchemaError) -> [String] {
        guard let declared = json["aliases"] else { return [] }
        guard let aliases = declared.strings, aliases.count <= AvroLimits.aliasesMax else {
            throw SchemaError(
                "The aliases \(declared.excerpt) must be an array of at most \(AvroLimits.aliasesMax) strings."
            )
        }
        for alias in aliases { try checkNameLength(alias) }
        var seen: Set<String> = []
        return aliases.filter { seen.insert($0).inserted }
    }

    private func checkNameLength(_ name: String) throws(SchemaError) {
        guard name.utf8.count > AvroLimits.nameBytesMax else { return }
        throw SchemaError(
            "The name \(JSONValue.string(name).excerpt) is longer than \(AvroLimits.nameBytesMax) bytes."
        )
    }

    /// Checks an unqualified name. Namespaces are not checked, because Avro did not check them before 1.11.2.
    private func validateName(_ name: String) throws(SchemaError) {
        try checkNameLength(name)
        let isValid =
            name.first.map { $0.isLetter || $0 == "_" } == true
            && name.allSatisfy { $0.isLetter || $0.isWholeNumber || $0 == "_" }
        guard validatesNames, !isValid else { return }
        throw SchemaError(
            "\(JSONValue.string(name).excerpt) is not a valid name. "
                + "A name consists of letters, digits and underscores, and does not start with a digit."
        )
    }
}
