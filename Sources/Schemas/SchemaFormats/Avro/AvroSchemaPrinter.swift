internal import TextFormats

/// The writer of schema text in the form of Java's `Schema.toString()`, which Confluent's registry stores.
struct AvroSchemaPrinter {
    private let types: [AvroType]
    private let sortsAttributes: Bool
    private let inlinesImports: Bool
    private var defined: Set<AvroTypeID> = []
    private var writer = JSONWriter()
    private var isTooDeep = false

    /// - Parameters:
    ///   - sortsAttributes: Whether custom attributes and aliases are sorted, as normalization requires.
    ///   - inlinesImports: Whether types of referenced schemas are defined at their first use, instead of named.
    init(types: [AvroType], sortsAttributes: Bool = false, inlinesImports: Bool = false) {
        self.types = types
        self.sortsAttributes = sortsAttributes
        self.inlinesImports = inlinesImports
    }

    /// Returns the schema text. `isComplete` is false if inlining the imported types exceeded the nesting limit.
    consuming func text(of root: AvroTypeID) -> (text: String, isComplete: Bool) {
        writeType(root, namespace: nil, depth: 1)
        return (writer.text, !isTooDeep)
    }

    private mutating func writeType(_ id: AvroTypeID, namespace: String?, depth: Int) {
        guard depth <= AvroLimits.schemaDepthMax else { return isTooDeep = true }
        let type = types[id.index]
        if case .union(let branches) = type.kind {
            writer.beginArray()
            for branch in branches { writeType(branch, namespace: namespace, depth: depth + 1) }
            return writer.endArray()
        }
        if let name = type.name {
            guard inlinesImports || !type.isImported, defined.insert(id).inserted else {
                return writer.string(Self.relativeName(of: name, in: namespace))
            }
        } else if type.properties.isEmpty, AvroType.Kind.primitives[type.label] != nil {
            return writer.string(type.label)
        }
        writeTypeHeader(of: type, namespace: namespace)
        switch type.kind {
        case .array(let element), .map(let element):
            writer.name(type.label == "array" ? "items" : "values")
            writeType(element, namespace: namespace, depth: depth + 1)
        case .record(let fields):
            writer.name("fields")
            writer.beginArray()
            for field in fields {
                writeField(field, namespace: type.name?.namespace, depth: depth + 2)
            }
            writer.endArray()
        case .enumeration(let symbols):
            writeList("symbols", symbols)
            writeMember("default", type.defaultSymbol.map { symbols[$0] })
        case .fixed(let size):
            writer.name("size")
            writer.integer(size)
        case .null, .boolean, .int, .long, .float, .double, .bytes, .string, .union: break
        }
        writeMembers(type.properties)
        writeAliases(
            type.aliases.map { Self.relativeName(of: $0, in: type.name?.namespace, isAlias: true) })
        writer.endObject()
    }

    private mutating func writeTypeHeader(of type: AvroType, namespace: String?) {
        writer.beginObject()
        writeMember("type", type.isError ? "error" : type.kind.keyword)
        guard let name = type.name else { return }
        writeMember("name", name.name)
        if name.namespace != namespace { writeMember("namespace", name.namespace ?? "") }
        writeMember("doc", type.doc)
    }

    private mutating func writeField(_ field: AvroField, namespace: String?, depth: Int) {
        writer.beginObject()
        writeMember("name", field.name)
        writer.name("type")
        writeType(field.type, namespace: namespace, depth: depth + 1)
        writeMember("doc", field.doc)
        if let value = field.defaultJSON { writeMembers([.init(name: "default", value: value)]) }
        writeMember("order", field.order)
        writeAliases(field.aliases)
        writeMembers(field.properties)
        writer.endObject()
    }

    private static func relativeName(
        of name: AvroName, in namespace: String?, isAlias: Bool = false
    )
        -> String
    {
        if isAlias, name.namespace == nil, namespace != nil { return "." + name.name }
        let isShort = name.namespace == namespace && AvroType.Kind.primitives[name.name] == nil
        return isShort ? name.name : name.fullName
    }

    private mutating func writeMember(_ name: String, _ value: String?) {
        guard let value else { return }
        writer.name(name)
        writer.string(value)
    }

    private mutating func writeList(_ name: String, _ values: [String]) {
        writer.name(name)
        writer.value(.array(values.map(JSONValue.string)))
    }

    private mutating func writeAliases(_ aliases: [String]) {
        if !aliases.isEmpty { writeList("aliases", sortsAttributes ? aliases.sorted() : aliases) }
    }

    private mutating func writeMembers(_ members: [JSONValue.Member]) {
        for member in sortsAttributes ? members.sorted(by: { $0.name < $1.name }) : members {
            writer.name(member.name)
            writeValue(member.value)
        }
    }

    /// Writes a default or a custom attribute. Java converts a number with a fraction or an exponent to a double.
    private mutating func writeValue(_ json: JSONValue) {
        switch json {
        case .number(let number) where number.text.contains(where: ".eE".contains):
            writer.number(number.double.flatMap { JSONNumber(text: $0.javaText) } ?? number)
        case .array(let elements):
            writer.beginArray()
            for element in elements { writeValue(element) }
            writer.endArray()
        case .object:
            writer.beginObject()
            writeMembers(json.properties(except: []))
            writer.endObject()
        case .null, .bool, .number, .string: writer.value(json)
        }
    }
}
