/// The semantic validator of parsed schemas. It finds errors that span lines, such as duplicate names, gaps in tag
/// numbers, invalid nullability or defaults, and a mismatched request and response. `Grammar.md` lists the rules.
public struct SchemaChecker {
    /// The tags of extension fields. Kafka numbers its tags from 0.
    private static let extensionTags: ClosedRange<UInt32> = 0x4d00...0x4dff

    private var errors: [SchemaError] = []
    /// The names of the messages that a field of another message can have as its type.
    private let embeddable: Set<String>

    private init(_ files: [SchemaFile]) {
        let data = files.flatMap(\.messages).filter { $0.kind == .data }
        embeddable = Set(data.filter { $0.versions.upper == 0 }.map(\.name))
    }

    /// Validates `files` together and returns all errors, in file order.
    public static func check(_ files: [SchemaFile]) -> [SchemaError] {
        var checker = SchemaChecker(files)
        checker.checkUniqueness(files)
        checker.checkExtensionMeanings(files.flatMap(\.messages))
        for file in files {
            if let api = file.api { checker.check(api, file) }
            for message in file.messages { checker.check(message) }
        }
        return checker.errors
    }

    private mutating func report(_ location: SourceLocation, _ reason: String) {
        errors.append(SchemaError(location, reason))
    }

    /// Reports every duplicate key in `items`.
    private mutating func checkUnique(
        _ items: [(key: String, location: SourceLocation)], _ what: String
    ) {
        var first: [String: SourceLocation] = [:]
        for (key, location) in items {
            if let earlier = first[key] {
                report(location, "\(what) \(key) is already defined at \(earlier)")
            } else {
                first[key] = location
            }
        }
    }

    private mutating func checkUniqueness(_ files: [SchemaFile]) {
        let messages = files.flatMap(\.messages)
        let apis = files.compactMap(\.api)
        checkUnique(apis.map { ("\($0.key)", $0.location) }, "API key")
        checkUnique(messages.map { ($0.name, $0.location) }, "message")
        for kind in Message.Kind.allCases where kind.isNumbered {
            let numbered = messages.filter { $0.kind == kind }
            checkUnique(
                numbered.map { ("\($0.key ?? 0)", $0.location) }, "\(kind.rawValue) type")
        }
        // File names must be unique, because the build generates one Swift file per schema file.
        let names = files.map { file in
            (
                String(file.name.split(separator: "/").last ?? ""),
                SourceLocation(file: file.name, line: 1)
            )
        }
        checkUnique(names, "file")
    }

    private mutating func check(_ api: API, _ file: SchemaFile) {
        if api.key < 0 { report(api.location, "the API key must not be negative") }
        if api.listeners.isEmpty { report(api.location, "the API has no listeners") }
        checkUnique(api.listeners.map { ($0.rawValue, api.location) }, "listener")
        let requests = file.messages.filter { $0.kind == .request }
        let responses = file.messages.filter { $0.kind == .response }
        guard let request = requests.first, let response = responses.first,
            file.messages.count == 2
        else {
            return report(api.location, "an API must have exactly one request and one response")
        }
        if request.versions != response.versions {
            report(
                response.location, "\(response.versions), but its request has \(request.versions)")
        }
        if request.firstFlexible != response.firstFlexible {
            report(response.location, "request and response become flexible at different versions")
        }
        if api.isLatestUnstable, request.versions.lower == request.versions.upper {
            report(api.location, "the API has no stable version")
        }
    }

    private mutating func check(_ message: Message) {
        if let first = message.firstFlexible, first > message.versions.upper {
            report(message.location, "the first flexible version does not exist")
        }
        let structures = message.structures
        checkUnique(structures.map { ($0.name, $0.location) }, "struct")
        for structure in structures where structure.name == message.name {
            report(structure.location, "a struct must not have the name of its message")
        }
        let used = Set(Self.usedNames(message))
        for common in message.commonStructs where !used.contains(common.name) {
            report(common.location, "no field uses struct \(common.name)")
        }
        check(fields: message.fields, of: message)
        for structure in structures { check(fields: structure.fields, of: message) }
        checkExtensions(message.extensions, beside: message.fields)
        for structure in structures {
            checkExtensions(structure.extensions, beside: structure.fields)
            if structure.layout != .standard { checkMembers(ofExtension: structure) }
        }
        checkCycles(message)
    }

    private mutating func checkExtensions(_ extensions: [Field], beside fields: [Field]) {
        checkUnique(extensions.map { ($0.tag?.hexadecimal ?? "", $0.location) }, "tag")
        var names = Set(fields.map { SwiftNames.property($0.name) })
        for field in extensions {
            if !names.insert(SwiftNames.property(field.name)).inserted {
                report(field.location, "field \(field.name) is already defined")
            }
            if !Self.extensionTags.contains(field.tag?.number ?? 0) {
                report(field.location, "an extension tag must be between 0x4d00 and 0x4dff")
            }
            if field.documentation.isEmpty {
                report(field.location, "an extension field needs a comment for the reference page")
            }
            checkType(inExtension: field)
        }
    }

    private mutating func checkMembers(ofExtension structure: Structure) {
        for field in structure.fields + structure.extensions {
            if field.tag != nil || field.nullable != nil || field.versions != structure.versions {
                report(field.location, "a part of an extension cannot be tagged, null or versioned")
            }
            checkType(inExtension: field)
        }
    }

    private mutating func checkType(inExtension field: Field) {
        let element = field.type.element
        if element.structureName != nil {
            guard field.inline == nil else { return }
            report(field.location, "a struct in an extension must be defined below its field")
        } else if field.type.isArray, element.integerRange == nil, element != .uuid {
            report(field.location, "an array in an extension must hold integers, uuids or structs")
        }
    }

    /// Reports a tag that has two meanings. A request and a response can use the same tag, and several messages can
    /// have the same field.
    private mutating func checkExtensionMeanings(_ messages: [Message]) {
        var first: [String: Field] = [:]
        for message in messages {
            for (_, field) in message.allExtensions {
                let tag = field.tag?.hexadecimal ?? ""
                let key = message.kind == .response ? "response \(tag)" : tag
                let earlier = first[key] ?? field
                first[key] = earlier
                guard earlier.name != field.name else { continue }
                report(field.location, "tag \(tag) means \(earlier.name) at \(earlier.location)")
            }
        }
    }

    private static func usedNames(_ message: Message) -> [String] {
        (message.fields + message.structures.flatMap(\.fields)).compactMap(\.type.structureName)
    }

    private mutating func check(fields: [Field], of message: Message) {
        checkUnique(fields.map { (SwiftNames.property($0.name), $0.location) }, "field")
        for field in fields {
            checkType(field, message)
            checkNullability(field)
            checkTag(field, message)
            checkDefault(field)
        }
        checkTagNumbers(fields)
    }

    private mutating func checkType(_ field: Field, _ message: Message) {
        let isAPI = message.kind == .request || message.kind == .response
        if let name = field.type.structureName,
            !(isAPI && message.embeds(name) && embeddable.contains(name))
        {
            guard let structure = message.structures.first(where: { $0.name == name }) else {
                return report(field.location, "no struct \(name) in \(message.name)")
            }
            if !structure.versions.contains(field.versions) {
                report(
                    field.location,
                    "\(field.name) exists in \(field.versions), "
                        + "but \(name) in \(structure.versions)"
                )
            }
        }
        if case .array(let element) = field.type {
            switch element {
            case .bool, .float64, .bytes, .records, .array:
                report(field.location, "arrays do not support this element type")
            default: break
            }
        }
        if field.isInflexible, !field.type.isString, field.type != .bytes {
            report(field.location, "only strings and bytes can be inflexible")
        }
    }

    private mutating func checkNullability(_ field: Field) {
        if field.nullable != nil, !field.type.canBeNull {
            report(field.location, "\(field.name) has a type that cannot be null")
        }
    }

    private mutating func checkTag(_ field: Field, _ message: Message) {
        guard let tag = field.tag else { return }
        guard let flexible = message.flexibleVersions, flexible.contains(tag.versions) else {
            return report(field.location, "tagged fields require a flexible version")
        }
        if tag.versions.upper != field.versions.upper {
            report(field.location, "a tagged field must stay tagged in all later versions")
        }
        if field.isInflexible { report(field.location, "a tagged field cannot be inflexible") }
    }

    private mutating func checkTagNumbers(_ fields: [Field]) {
        let tagged = fields.filter { $0.tag != nil }
            .sorted { ($0.tag?.number ?? 0) < ($1.tag?.number ?? 0) }
        for (index, field) in tagged.enumerated() where field.tag?.number != UInt32(index) {
            return report(
                field.location, "tags must start at 0 and have no gaps; \(index) was expected here")
        }
    }

    private mutating func checkDefault(_ field: Field) {
        guard field.defaultValue == .null else { return }
        guard let nullable = field.nullable, nullable.contains(field.versions) else {
            return report(
                field.location, "a null default requires a field that is nullable in all versions")
        }
    }

    /// Reports recursive structs. They would have unbounded size, and malicious input could make their decoder recurse
    /// without limit.
    private mutating func checkCycles(_ message: Message) {
        let members = Dictionary(
            message.structures.map { ($0.name, $0) }, uniquingKeysWith: { first, _ in first })
        for structure in message.structures {
            var open = structure.fields.compactMap(\.type.structureName)
            var seen: Set<String> = []
            while let name = open.popLast() {
                if name == structure.name {
                    report(structure.location, "struct \(name) contains itself")
                    break
                }
                guard seen.insert(name).inserted, let inner = members[name] else { continue }
                open += inner.fields.compactMap(\.type.structureName)
            }
        }
    }
}
