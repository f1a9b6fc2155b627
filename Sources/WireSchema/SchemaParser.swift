/// The parser for `.schema` files. `Grammar.md` describes the grammar.
///
/// The parser resolves version ranges: a field without a range inherits the range of its enclosing struct, and an open
/// range such as `v3+` ends at that struct's last version. `SchemaChecker` finds errors that span lines.
public struct SchemaParser {
    private var lines: SchemaLines
    private var api: API?
    private var messages: [Message] = []

    /// Parses `text`. `file` is the file name used in errors.
    public static func parse(_ text: String, file: String) throws(SchemaError) -> SchemaFile {
        var parser = SchemaParser(lines: try SchemaLines(text, file: file))
        while let line = try parser.lines.take(at: 0) { try parser.topLevel(line) }
        if parser.messages.isEmpty {
            throw SchemaError(parser.lines.end, "the file defines no message")
        }
        return SchemaFile(name: file, api: parser.api, messages: parser.messages)
    }

    private init(lines: SchemaLines) { self.lines = lines }

    private mutating func topLevel(_ line: SchemaLine) throws(SchemaError) {
        var words = Words(line)
        let word = try words.next("a message")
        switch word {
        case "api":
            guard api == nil else { throw SchemaError(line.location, "a file can define only one API") }
            guard messages.isEmpty else {
                throw SchemaError(line.location, "the API line must precede its messages")
            }
            api = API(
                key: try words.number("an API key"), name: try words.name("an API name"),
                about: line.about, location: line.location)
        case "listeners": try listeners(&words, line)
        case "forwarded": try flag(line, \.isForwarded)
        case "cluster-action": try flag(line, \.needsClusterAction)
        case "latest-unstable": try flag(line, \.isLatestUnstable)
        default:
            guard let kind = Message.Kind(rawValue: String(word)) else {
                throw SchemaError(line.location, "‘\(word)’ is not a known keyword")
            }
            messages.append(try message(kind, &words, line))
        }
        try words.finish()
    }

    private mutating func flag(
        _ line: SchemaLine, _ path: WritableKeyPath<API, Bool>
    ) throws(SchemaError) {
        guard api != nil else {
            throw SchemaError(line.location, "\(line.words[0]) without an API")
        }
        api?[keyPath: path] = true
    }

    private mutating func listeners(
        _ words: inout Words, _ line: SchemaLine
    ) throws(SchemaError) {
        guard api != nil else { throw SchemaError(line.location, "listeners without an API") }
        while !words.isEmpty {
            let word = try words.next("a listener")
            guard let listener = API.Listener(rawValue: String(word)) else {
                throw SchemaError(line.location, "‘\(word)’ is neither broker nor controller")
            }
            api?.listeners.append(listener)
        }
    }

    private mutating func message(
        _ kind: Message.Kind, _ words: inout Words, _ line: SchemaLine
    ) throws(SchemaError) -> Message {
        var key: Int16?
        let name: String
        switch kind {
        case .request, .response:
            guard let api else {
                throw SchemaError(line.location, "\(kind.rawValue) without an API")
            }
            key = api.key
            name = api.name + (kind == .request ? "Request" : "Response")
        default:
            if kind.isNumbered { key = try words.number("a record type") }
            name = try words.name("a message name")
        }
        guard let versions = try words.versions(within: nil) else {
            throw SchemaError(line.location, "the message has no version range")
        }
        var firstFlexible: Int16?
        if words.take("flexible") { firstFlexible = try words.flexibleVersion() }
        let (fields, structs) = try members(within: versions, depth: 1)
        let about = line.about.isEmpty && kind == .request ? (api?.about ?? []) : line.about
        return Message(
            kind: kind, key: key, name: name, versions: versions, firstFlexible: firstFlexible,
            fields: fields, commonStructs: structs, about: about, location: line.location)
    }

    /// Parses the fields at `depth`, followed by the common structs, which are allowed only at message level.
    private mutating func members(
        within versions: VersionRange, depth: Int
    ) throws(SchemaError) -> ([Field], [Structure]) {
        var fields: [Field] = []
        var structs: [Structure] = []
        while let line = try lines.take(at: depth) {
            var words = Words(line)
            if line.words[0] == "struct" {
                guard depth == 1 else {
                    throw SchemaError(line.location, "a common struct cannot be nested")
                }
                _ = words.take("struct")
                let name = try words.name("a struct name")
                let range = try words.versions(within: versions) ?? versions
                try words.finish()
                structs.append(
                    Structure(
                        name: name, versions: range,
                        fields: try members(within: range, depth: 2).0, about: line.about,
                        location: line.location))
            } else {
                guard structs.isEmpty else {
                    throw SchemaError(line.location, "fields must precede common structs")
                }
                fields.append(try field(&words, line, within: versions))
            }
        }
        return (fields, structs)
    }

    private mutating func field(
        _ words: inout Words, _ line: SchemaLine, within outer: VersionRange
    ) throws(SchemaError) -> Field {
        let name = try words.fieldName()
        var typeText = try words.next("a type")
        let isNullable = typeText.hasSuffix("?")
        if isNullable { typeText = typeText.dropLast() }
        guard let type = FieldType(typeText) else {
            throw SchemaError(line.location, "‘\(typeText)’ is not a valid type")
        }
        let versions = try words.versions(within: outer) ?? outer

        var nullable = isNullable ? versions : nil
        if words.take("null") {
            guard !isNullable else { throw SchemaError(line.location, "nullability is declared twice") }
            guard let range = try words.versions(within: versions) else {
                throw SchemaError(line.location, "null needs the versions in which it is allowed")
            }
            nullable = range
        }
        var tag: Field.Tag?
        if words.take("tag") {
            let number = try words.number("a tag")
            guard number >= 0 else { throw SchemaError(line.location, "a tag must not be negative") }
            let range = try words.versions(within: versions) ?? versions
            tag = Field.Tag(number: UInt32(number), versions: range)
        }
        let value = words.take("=") ? try words.defaultValue(for: type) : nil
        let isIgnorable = words.take("ignorable")
        let isInflexible = words.take("inflexible")
        try words.finish()
        return Field(
            name: name, type: type, versions: versions, nullable: nullable, tag: tag,
            defaultValue: value, isIgnorable: isIgnorable, isInflexible: isInflexible,
            inline: try inline(type, line, versions), about: line.about, location: line.location)
    }

    /// Parses the inline struct defined by the indented lines after a field, if any.
    private mutating func inline(
        _ type: FieldType, _ line: SchemaLine, _ versions: VersionRange
    ) throws(SchemaError) -> Structure? {
        guard let following = lines.peek, following.depth == line.depth + 1 else { return nil }
        guard let name = type.structureName else {
            throw SchemaError(following.location, "only a struct field can have members")
        }
        let fields = try members(within: versions, depth: line.depth + 1).0
        return Structure(
            name: name, versions: versions, fields: fields, about: [], location: line.location)
    }
}
