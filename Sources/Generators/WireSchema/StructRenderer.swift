/// The code generator for one message or nested struct. It emits the properties, initialisers, decoder, encoder and,
/// for records, the JSON writer.
///
/// The output is kept simple for fast compilation: one plain statement per field, and no closures, generics or large
/// expressions.
struct StructRenderer {
    let message: Message
    let name: String
    /// The versions in which this struct can occur.
    let versions: VersionRange
    let fields: [Field]
    let extensions: [Field]
    let layout: Structure.Layout
    /// True for the top-level message, false for a nested struct.
    let isMessage: Bool
    let documentation: [String]
    let writesJSON: Bool

    /// The keys of the APIs that clients and nodes send continuously: produce, fetch, metadata, offsets, group
    /// membership, transactions, Raft, broker heartbeats and share state. All other APIs are administrative.
    private static let frequentAPIKeys: [ClosedRange<Int16>] = [
        0...3, 8...14, 18...18, 22...28, 52...54, 56...56, 63...63, 68...68, 76...76, 78...79,
        83...88,
    ]

    /// The Swift attribute for the generated decoder and encoder. The codecs of administrative APIs are optimized for
    /// size, which keeps the binary small. No codec is copied into its callers.
    var codecAttribute: String {
        guard [.request, .response].contains(message.kind), let key = message.key,
            !Self.frequentAPIKeys.contains(where: { $0.contains(key) })
        else { return "@inline(never)" }
        return "@inline(never) @_optimize(size)"
    }

    /// The qualified type name used in error messages.
    var path: String { isMessage ? name : "\(message.name).\(name)" }

    /// Whether a version of this struct has tagged sections.
    var hasFlexibleVersions: Bool {
        layout == .standard && message.firstFlexible.map { $0 <= versions.upper } ?? false
    }

    /// The Swift expression that is true in flexible versions. It is a literal if all or none of the versions are
    /// flexible.
    var flexible: String {
        guard let first = message.firstFlexible, first <= versions.upper else { return "false" }
        return first <= versions.lower ? "true" : "flexible"
    }

    func flexible(_ field: Field, isTagged: Bool) -> String {
        field.isInflexible ? "false" : isTagged ? "true" : flexible
    }

    /// The fields that are tagged in any version, sorted by tag.
    var taggedFields: [(field: Field, tag: Field.Tag)] {
        fields.compactMap { field in field.tag.map { (field, $0) } }
            .sorted { $0.1.number < $1.1.number }
    }

    /// Returns the Swift expression for the version in which the struct or embedded message `type` is encoded.
    func version(of type: String) -> String { message.embeds(type) ? "0" : "version" }

    /// Returns the versions in which the field is encoded by position rather than in the tagged section.
    func untaggedVersions(_ field: Field) -> VersionRange? {
        guard let tag = field.tag else { return field.versions }
        // `SchemaChecker` guarantees that the tagged versions extend to the field's last version.
        return VersionRange(field.versions.lower, tag.versions.lower - 1)
    }

    /// Returns a Swift condition that is true if `version` is in `range`, or nil if `range` covers all versions.
    func condition(_ range: VersionRange) -> String? {
        let isOpenBelow = range.lower <= versions.lower
        let isOpenAbove = range.upper >= versions.upper
        switch (isOpenBelow, isOpenAbove) {
        case (true, true): return nil
        case (false, true): return "version >= \(range.lower)"
        case (true, false): return "version <= \(range.upper)"
        case (false, false):
            if range.lower == range.upper { return "version == \(range.lower)" }
            return "version >= \(range.lower) && version <= \(range.upper)"
        }
    }

    func render(_ code: inout CodeWriter) {
        for line in documentation { code.line("/// \(line)") }
        code.block("public struct \(name): \(conformances)") { code in
            if isMessage { renderStaticProperties(&code) }
            for field in fields { renderProperty(field, &code) }
            for field in extensions { renderProperty(ofExtension: field, &code) }
            if hasFlexibleVersions {
                code.line("/// Tagged fields that this build does not know.")
                code.line("public var unknownTaggedFields: [RawTaggedField] = []")
            }
            renderInitialisers(&code)
            renderDecoder(&code)
            renderEncoder(&code)
            renderTaggedSectionEncoder(&code)
            renderErrorCollection(&code)
            if writesJSON { renderJSON(&code) }
            guard isMessage else { return }
            for inner in message.structures {
                code.line()
                StructRenderer(
                    message: message, name: inner.name, versions: inner.versions,
                    fields: inner.fields, extensions: inner.extensions, layout: inner.layout,
                    isMessage: false, documentation: inner.documentation,
                    writesJSON: writesJSON && inner.layout == .standard
                ).render(&code)
            }
        }
    }

    private var conformances: String {
        guard isMessage else { return "Sendable, Equatable" }
        switch message.kind {
        case .request: return "RequestMessage"
        case .response: return "ResponseMessage"
        case .header: return "WireMessage"
        default: return "RecordMessage"
        }
    }

    private func renderStaticProperties(_ code: inout CodeWriter) {
        switch message.kind {
        case .request:
            let api = message.name.dropLast("Request".count)
            code.line("public typealias Response = \(api)Response")
            code.line("public static var apiKey: ApiKey { .\(SwiftNames.lowerFirst(String(api))) }")
        case .response:
            let api = String(message.name.dropLast("Response".count))
            code.line("public static var apiKey: ApiKey { .\(SwiftNames.lowerFirst(api)) }")
        case .header:
            break
        default:
            let type = message.key.map(String.init) ?? "nil"
            code.line("public static var recordType: Int16? { \(type) }")
        }
        let range = "\(versions.lower)...\(versions.upper)"
        let first = message.firstFlexible.map(String.init) ?? "nil"
        code.line("public static var schemaName: String { \"\(name)\" }")
        code.line("public static var validVersions: ClosedRange<Int16> { \(range) }")
        code.line("public static var firstFlexibleVersion: Int16? { \(first) }")
        code.line()
    }

    private func renderProperty(_ field: Field, _ code: inout CodeWriter) {
        for line in field.documentation { code.line("/// \(line)") }
        var note: [String] = []
        note.append(field.versions == versions ? "all versions" : since(field.versions))
        if let nullable = field.nullable, nullable != field.versions {
            note.append("null in \(since(nullable))")
        }
        if let tag = field.tag { note.append("tagged \(tag.number)") }
        if note != ["all versions"] { code.line("/// In " + note.joined(separator: ", ") + ".") }
        let type = swiftType(field)
        code.line("public var \(property(field)): \(type) = \(defaultValue(field))")
    }

    private func since(_ range: VersionRange) -> String {
        range.upper == versions.upper && range.lower != range.upper
            ? "v\(range.lower)+" : "\(range)"
    }

    private func renderInitialisers(_ code: inout CodeWriter) {
        code.line()
        code.line("public init() {}")
        guard !fields.isEmpty else { return }
        code.line()
        code.line("public init(")
        for (index, field) in fields.enumerated() {
            let comma = index == fields.count - 1 ? "" : ","
            let value = defaultValue(field)
            code.line("    \(property(field)): \(swiftType(field)) = \(value)\(comma)")
        }
        code.block(")") { code in
            for field in fields { code.line("self.\(property(field)) = \(property(field))") }
        }
    }
}
