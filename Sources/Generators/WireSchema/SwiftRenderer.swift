/// The generator of complete Swift source files from schemas.
public enum SwiftRenderer {
    /// Generates the types of one schema file.
    public static func messages(of file: SchemaFile) -> String {
        var code = header()
        code.line("public import Bytes")
        if file.messages.contains(where: embedsMessage) {
            code.line("public import InternalRecords")
        }
        if file.messages.contains(where: usesModel) { code.line("public import Model") }
        if file.messages.contains(where: isRecord) { code.line("public import TextFormats") }
        if file.messages.contains(where: { $0.kind != .header }) { code.line("public import Wire") }
        for message in file.messages {
            code.line()
            StructRenderer(
                message: message, name: message.name, versions: message.versions,
                fields: message.fields, extensions: message.extensions, layout: .standard,
                isMessage: true, documentation: message.documentation, writesJSON: isRecord(message)
            ).render(&code)
        }
        return code.text
    }

    private static func header() -> CodeWriter {
        var code = CodeWriter()
        code.line("// Written by wire-generator from the schemas in Definitions/.")
        code.line()
        return code
    }

    private static func isRecord(_ message: Message) -> Bool {
        switch message.kind {
        case .request, .response, .header: false
        default: true
        }
    }

    private static func allFields(of message: Message) -> [Field] {
        message.fields + message.structures.flatMap(\.fields) + message.allExtensions.map(\.field)
    }

    private static func embedsMessage(_ message: Message) -> Bool {
        allFields(of: message).compactMap(\.type.structureName).contains(where: message.embeds)
    }

    private static func usesModel(_ message: Message) -> Bool {
        allFields(of: message).contains { field in
            [.uuid, .identifier].contains(field.type.element)
                || (field.name == "ErrorCode" && field.type == .int16)
        }
    }

    /// Generates an `ApiKey` extension with a constant and a `Descriptor` entry for each API, sorted by key.
    public static func apiKeys(_ files: [SchemaFile]) -> String {
        let apis = files.compactMap { file in file.api.map { ($0, file.messages) } }
            .sorted { $0.0.key < $1.0.key }
        var code = header()
        code.block("extension ApiKey") { code in
            for (api, _) in apis {
                for line in api.documentation { code.line("/// \(line)") }
                let name = SwiftNames.lowerFirst(api.name)
                code.line("public static let \(name) = ApiKey(rawValue: \(api.key))")
            }
            code.line()
            code.line("/// Every API of this build, ascending by key.")
            code.line("public static let all: [Descriptor] = [")
            for (api, messages) in apis {
                guard let request = messages.first(where: { $0.kind == .request }) else { continue }
                code.line("    Descriptor(")
                code.line(
                    "        key: .\(SwiftNames.lowerFirst(api.name)), name: \"\(api.name)\",")
                code.line(
                    "        versions: \(request.versions.lower)...\(request.versions.upper),")
                let first = request.firstFlexible.map(String.init) ?? "nil"
                code.line("        firstFlexibleVersion: \(first),")
                code.line("        isOnBrokers: \(api.listeners.contains(.broker)),")
                code.line("        isOnControllers: \(api.listeners.contains(.controller)),")
                code.line("        isForwarded: \(api.isForwarded),")
                code.line("        needsClusterAction: \(api.needsClusterAction),")
                code.line("        isLatestUnstable: \(api.isLatestUnstable)),")
            }
            code.line("]")
        }
        return code.text
    }

    /// Generates `ExtensionField.all`, the table of the extension fields, sorted by tag.
    public static func extensionFields(_ files: [SchemaFile]) -> String {
        let extensions = files.flatMap(\.messages).flatMap(\.allExtensions).sorted {
            ($0.field.tag?.number ?? 0, $0.owner) < ($1.field.tag?.number ?? 0, $1.owner)
        }
        var code = header()
        code.block("extension ExtensionField") { code in
            code.line("/// Every extension field of this build, ascending by tag.")
            code.line("public static let all: [ExtensionField] = [")
            for (owner, field) in extensions {
                let summary = field.documentation.joined(separator: " ")
                code.line("    ExtensionField(")
                code.line("        tag: \(field.tag?.hexadecimal ?? ""), owner: \"\(owner)\",")
                code.line("        name: \"\(field.name)\", type: \"\(layout(of: field))\",")
                code.line("        summary: \(String(reflecting: summary))),")
            }
            code.line("]")
        }
        return code.text
    }

    /// Returns the type of a field, with the members of each struct in place of the struct's name.
    private static func layout(of field: Field) -> String {
        guard let members = field.inline?.fields else { return field.type.text }
        let list = members.map { "\($0.name): \(layout(of: $0))" }.joined(separator: ", ")
        return field.type.isArray ? "[{\(list)}]" : "{\(list)}"
    }

    /// Generates the enum `name`, which lists all request and response types of a module.
    public static func messageCatalogue(_ files: [SchemaFile], name: String) -> String {
        let messages = files.sorted { ($0.api?.key ?? 0) < ($1.api?.key ?? 0) }.flatMap(\.messages)
        var code = header()
        code.line("public import Wire")
        code.line()
        code.line("/// Every request and response of this module, ascending by API key.")
        code.block("public enum \(name)") { code in
            for (kind, list) in [(Message.Kind.request, "requests"), (.response, "responses")] {
                let type = kind == .request ? "RequestMessage" : "ResponseMessage"
                code.line("public static let \(list): [any \(type).Type] = [")
                for message in messages where message.kind == kind {
                    code.line("    \(message.name).self,")
                }
                code.line("]")
            }
        }
        return code.text
    }
}
