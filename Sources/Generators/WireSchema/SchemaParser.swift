/// The parser for `.schema` files. `Grammar.md` describes the grammar.
///
/// The parser resolves version ranges: a field without a range inherits the range of its enclosing struct, and an open
/// range such as `v3+` ends at that struct's last version. `SchemaChecker` finds errors that span lines.
public struct SchemaParser {
    private var lines: SchemaTokenizer
    private var api: API?
    private var messages: [Message] = []
    /// The first flexible version of the message that is being parsed.
    private var firstFlexible: Int16?

    /// The declarations inside a message or a struct.
    private struct Members {
        var fields: [Field] = []
        var extensions: [Field] = []
        var structs: [Structure] = []
    }

    /// Parses `text`. `file` is the file name used in errors.
    public static func parse(_ text: String, file: String) throws(SchemaError) -> SchemaFile {
        var parser = SchemaParser(lines: try SchemaTokenizer(text, file: file))
        while let line = try parser.lines.take(at: 0) { try parser.topLevel(line) }
        if parser.messages.isEmpty {
            throw SchemaError(parser.lines.end, "the file defines no message")
        }
        return SchemaFile(name: file, api: parser.api, messages: parser.messages)
    }

    private init(lines: SchemaTokenizer) { self.lines = lines }

    private mutating func topLevel(_ line: SchemaLine) throws(SchemaError) {
        var tokens = TokenCursor(line)
        let word = try tokens.next("a message")
        switch word {
        case "api":
            guard api == nil else {
                throw SchemaError(line.location, "a file can define only one API")
            }
            guard messages.isEmpty else {
                throw SchemaError(line.location, "the API line must precede its messages")
            }
            api = API(
                key: try tokens.number("an API key"), name: try tokens.name("an API name"),
                documentation: line.documentation, location: line.location)
        case "listeners": try listeners(&tokens, line)
        case "forwarded": try flag(line, \.isForwarded)
        case "cluster-action": try flag(line, \.needsClusterAction)
        case "latest-unstable": try flag(line, \.isLatestUnstable)
        default:
            guard let kind = Message.Kind(rawValue: String(word)) else {
                throw SchemaError(line.location, "‘\(word)’ is not a known keyword")
            }
            messages.append(try message(kind, &tokens, line))
        }
        try tokens.finish()
    }

    private mutating func flag(
        _ line: SchemaLine, _ path: WritableKeyPath<API, Bool>
    ) throws(SchemaError) {
        guard api != nil else {
            throw SchemaError(line.location, "\(line.tokens[0]) requires an api line")
        }
        api?[keyPath: path] = true
    }

    private mutating func listeners(
        _ tokens: inout TokenCursor, _ line: SchemaLine
    ) throws(SchemaError) {
        guard api != nil else { throw SchemaError(line.location, "listeners need an api line") }
        while !tokens.isEmpty {
            let word = try tokens.next("a listener")
            guard let listener = API.Listener(rawValue: String(word)) else {
                throw SchemaError(line.location, "‘\(word)’ is neither broker nor controller")
            }
            api?.listeners.append(listener)
        }
    }

    private mutating func message(
        _ kind: Message.Kind, _ tokens: inout TokenCursor, _ line: SchemaLine
    ) throws(SchemaError) -> Message {
        var key: Int16?
        let name: String
        switch kind {
        case .request, .response:
            guard let api else {
                throw SchemaError(line.location, "\(kind.rawValue) requires an api line")
            }
            key = api.key
            name = api.name + (kind == .request ? "Request" : "Response")
        default:
            if kind.isNumbered { key = try tokens.number("a record type") }
            name = try tokens.name("a message name")
        }
        guard let versions = try tokens.versions(within: nil) else {
            throw SchemaError(line.location, "the message has no version range")
        }
        firstFlexible = tokens.take("flexible") ? try tokens.flexibleVersion() : nil
        let members = try members(within: versions, depth: 1, layout: .standard)
        let documentation =
            line.documentation.isEmpty && kind == .request
            ? (api?.documentation ?? []) : line.documentation
        return Message(
            kind: kind, key: key, name: name, versions: versions, firstFlexible: firstFlexible,
            fields: members.fields, extensions: members.extensions, commonStructs: members.structs,
            documentation: documentation, location: line.location)
    }

    /// Parses the fields at indentation level `depth`, and then any common struct definitions. Common structs are
    /// allowed only at the top level of a message.
    private mutating func members(
        within versions: VersionRange, depth: Int, layout: Structure.Layout
    ) throws(SchemaError) -> Members {
        var found = Members()
        while let line = try lines.take(at: depth) {
            var tokens = TokenCursor(line)
            if line.tokens[0] == "struct" {
                guard depth == 1 else {
                    throw SchemaError(line.location, "a common struct cannot be nested")
                }
                _ = tokens.take("struct")
                let name = try tokens.name("a struct name")
                let range = try tokens.versions(within: versions) ?? versions
                try tokens.finish()
                let inner = try members(within: range, depth: 2, layout: .standard)
                found.structs.append(
                    Structure(
                        name: name, versions: range, layout: .standard, fields: inner.fields,
                        extensions: inner.extensions, documentation: line.documentation,
                        location: line.location))
            } else if !found.structs.isEmpty {
                throw SchemaError(line.location, "fields must precede common structs")
            } else if tokens.take("extension") {
                found.extensions.append(try extensionField(&tokens, line, within: versions))
            } else {
                found.fields.append(try field(&tokens, line, within: versions, layout: layout))
            }
        }
        return found
    }

    /// Parses `extension TAG Name: type`. The field exists in all flexible versions of its struct.
    private mutating func extensionField(
        _ tokens: inout TokenCursor, _ line: SchemaLine, within outer: VersionRange
    ) throws(SchemaError) -> Field {
        let (number, name) = (try tokens.number("a tag"), try tokens.fieldName())
        let typeText = try tokens.next("a type")
        try tokens.finish()
        guard let type = FieldType(typeText) else {
            throw SchemaError(line.location, "‘\(typeText)’ is not a valid type")
        }
        guard let firstFlexible,
            let versions = VersionRange(max(firstFlexible, outer.lower), outer.upper)
        else { throw SchemaError(line.location, "an extension field requires a flexible version") }
        let layout: Structure.Layout = type.isArray ? .extensionPart : .extensionValue
        return Field(
            name: name, type: type, versions: versions, nullable: nil,
            tag: Field.Tag(number: UInt32(clamping: number), versions: versions), defaultValue: nil,
            isIgnorable: false, isInflexible: false,
            inline: try inline(type, line, versions, layout), documentation: line.documentation,
            location: line.location)
    }

    /// Parses a field of a struct that has the given `layout`.
    private mutating func field(
        _ tokens: inout TokenCursor, _ line: SchemaLine, within outer: VersionRange,
        layout: Structure.Layout
    ) throws(SchemaError) -> Field {
        let name = try tokens.fieldName()
        var typeText = try tokens.next("a type")
        let isNullable = typeText.hasSuffix("?")
        if isNullable { typeText = typeText.dropLast() }
        guard let type = FieldType(typeText) else {
            throw SchemaError(line.location, "‘\(typeText)’ is not a valid type")
        }
        let versions = try tokens.versions(within: outer) ?? outer

        var nullable = isNullable ? versions : nil
        if tokens.take("null") {
            guard !isNullable else {
                throw SchemaError(line.location, "nullability is declared twice")
            }
            guard let range = try tokens.versions(within: versions) else {
                throw SchemaError(line.location, "‘null’ must be followed by a version range")
            }
            nullable = range
        }
        var tag: Field.Tag?
        if tokens.take("tag") {
            let number = try tokens.number("a tag")
            guard number >= 0 else {
                throw SchemaError(line.location, "a tag must not be negative")
            }
            let range = try tokens.versions(within: versions) ?? versions
            tag = Field.Tag(number: UInt32(number), versions: range)
        }
        let value = tokens.take("=") ? try tokens.defaultValue(for: type) : nil
        let isIgnorable = tokens.take("ignorable")
        let isInflexible = tokens.take("inflexible")
        try tokens.finish()
        return Field(
            name: name, type: type, versions: versions, nullable: nullable, tag: tag,
            defaultValue: value, isIgnorable: isIgnorable, isInflexible: isInflexible,
            inline: try inline(type, line, versions, layout == .standard ? layout : .extensionPart),
            documentation: line.documentation, location: line.location)
    }

    /// Parses the inline struct defined by the indented lines after a field, if any.
    private mutating func inline(
        _ type: FieldType, _ line: SchemaLine, _ versions: VersionRange, _ layout: Structure.Layout
    ) throws(SchemaError) -> Structure? {
        guard let following = lines.peek, following.depth == line.depth + 1 else { return nil }
        guard let name = type.structureName else {
            throw SchemaError(following.location, "only a struct field can have members")
        }
        let inner = try members(within: versions, depth: line.depth + 1, layout: layout)
        return Structure(
            name: name, versions: versions, layout: layout, fields: inner.fields,
            extensions: inner.extensions, documentation: [], location: line.location)
    }
}
