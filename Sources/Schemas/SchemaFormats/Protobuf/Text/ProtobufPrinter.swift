/// A printer of .proto files in the registry's canonical form, which has a fixed layout and no comments.
///
/// The normalized form also sorts everything whose order has no meaning, and qualifies type names. Messages always keep
/// their order, because the message indexes in records depend on it.
struct ProtobufPrinter {
    private typealias Lines = [String]
    private static let fieldNumberMax: Int32 = (1 << 29) - 1

    let types: ProtobufTypes
    let isNormalized: Bool
    var rewriter: OptionRewriter

    func text(of file: ProtobufFile) -> String {
        let syntax = isNormalized && file.syntax == "proto2" ? nil : file.syntax
        let header = [syntax.map { "syntax = \"\($0)\";" }, file.package.map { "package \($0);" }]
            .compactMap { $0 }
        let imports =
            paths(file.imports).map { "import \(CEscapes.literal(Array($0.utf8)));" }
            + paths(file.publicImports).map {
                "import public \(CEscapes.literal(Array($0.utf8)));"
            }
        let sections = [
            imports, statements(file.options),
            definitions(file.messages, file.enums, usedBy: file.extensions),
            extensions(file.extensions), sorted(file.services, by: \.name).flatMap(service),
        ]
        let lines = header + sections.flatMap { $0.isEmpty ? [] : [""] + $0 }
        return lines.map { $0 + "\n" }.joined()
    }

    /// Returns the paths of import statements. Confluent's Java library drops a repeated import.
    private func paths(_ imports: [String]) -> [String] {
        var seen: Set<String> = []
        return sorted(imports, by: \.self).filter {
            rewriter.form == .canonical || seen.insert($0).inserted
        }
    }

    /// Returns the fields in the order in which they are printed. Confluent's Java library prints groups last.
    private func ordered(_ fields: [ProtobufField]) -> [ProtobufField] {
        sorted(
            fields.filter { $0.kind != .group } + fields.filter { $0.kind == .group }, by: \.number)
    }

    private func sorted<Element>(_ elements: [Element], by key: (Element) -> some Comparable)
        -> [Element]
    {
        isNormalized ? elements.sorted { key($0) < key($1) } : elements
    }

    /// Returns `head` and the sections in braces, with an empty line between two sections.
    private func block(_ head: String, _ sections: [Lines]) -> Lines {
        let body = Array(sections.filter { !$0.isEmpty }.joined(separator: [""]))
        return body.isEmpty ? [head + " {}"] : [head + " {"] + indented(body) + ["}"]
    }

    /// Indents lines. Every level of nesting copies its lines in this method, so it also checks for cancellation.
    private func indented(_ lines: Lines) -> Lines {
        SchemaCancellation.isCancelled ? [] : lines.map { $0.isEmpty ? "" : "  " + $0 }
    }

    private func name(_ type: ProtobufTypeName?) -> String {
        type.map { isNormalized ? "." + $0.fullName : $0.written } ?? ""
    }

    // MARK: Types

    /// Returns the messages and enums of one scope, except the messages that are printed as a map or a group of
    /// `fields`.
    private func definitions(
        _ messages: [ProtobufMessage], _ enums: [ProtobufEnum], usedBy fields: [ProtobufField]
    ) -> Lines {
        let inlined = Set(
            fields.filter { $0.kind == .group || isPrintedAsMap($0) }.compactMap(\.typeName))
        return messages.filter { !inlined.contains($0.fullName) }.flatMap {
            block("message \($0.name)", body($0))
        }
            + sorted(enums, by: \.name).flatMap(enumeration)
    }

    private func body(_ message: ProtobufMessage) -> [Lines] {
        var inner = self
        inner.rewriter.enter(message.fullName)
        return inner.sections(of: message)
    }

    private func sections(of message: ProtobufMessage) -> [Lines] {
        let oneofs = sorted(message.oneofs) { $0.fields.map(\.number).min() ?? 0 }.flatMap {
            block(
                "oneof \($0.name)",
                [statements($0.options), ordered($0.fields).flatMap(field)])
        }
        return [
            reserved(message.reserved, max: Self.fieldNumberMax), statements(message.options),
            ordered(message.fields.filter { $0.oneof == nil }).flatMap(field), oneofs,
            ranges(message.extensionRanges, max: Self.fieldNumberMax).map { "extensions \($0);" },
            extensions(message.extensions),
            definitions(
                message.messages, message.enums, usedBy: message.fields + message.extensions),
        ]
    }

    private func isPrintedAsMap(_ field: ProtobufField) -> Bool {
        types.mapEntry(of: field) != nil
            && (isNormalized || types.message(of: field)?.isGenerated == true)
    }

    private func field(_ field: ProtobufField) -> Lines {
        func type(_ field: ProtobufField) -> String {
            field.type == nil ? "\(field.kind)" : name(field.type)
        }
        let label = field.label == .none ? "" : field.label.rawValue + " "
        if field.kind == .group, let group = types.message(of: field) {
            let head = declaration(
                "\(label)group \(group.name) = \(field.number)", field.options, end: "")
            return head.dropLast() + block(head.suffix(1).joined(), body(group))
        }
        var head = label + type(field)
        if isPrintedAsMap(field), let (key, value) = types.mapEntry(of: field) {
            head = "map<\(type(key)), \(type(value))>"
        }
        // Some clients write the default `json_name` of every field explicitly. Normalization removes it.
        let implied = ProtobufOption(
            name: "json_name", value: .string(Array(ProtobufField.camelCase(field.name).utf8)))
        let options = field.options.filter { !isNormalized || $0 != implied }
        return declaration("\(head) \(field.name) = \(field.number)", options)
    }

    private func enumeration(_ type: ProtobufEnum) -> Lines {
        // The first constant stays first, because it is the enum's default value.
        let constants =
            type.constants.prefix(1) + sorted(Array(type.constants.dropFirst()), by: \.number)
        let lines = constants.flatMap { declaration("\($0.name) = \($0.number)", $0.options) }
        return block(
            "enum \(type.name)",
            [reserved(type.reserved, max: .max), statements(type.options) + lines])
    }

    private func reserved(_ reserved: ReservedFields, max: Int32) -> Lines {
        let names = sorted(reserved.names, by: \.self).map { CEscapes.literal(Array($0.utf8)) }
        return (ranges(reserved.ranges, max: max) + names).map { "reserved \($0);" }
    }

    private func ranges(_ ranges: [ClosedRange<Int32>], max: Int32) -> [String] {
        sorted(ranges, by: \.lowerBound).map {
            $0.count == 1
                ? "\($0.lowerBound)"
                : "\($0.lowerBound) to \($0.upperBound == max ? "max" : "\($0.upperBound)")"
        }
    }

    private func extensions(_ fields: [ProtobufField]) -> Lines {
        let byExtendee = Dictionary(grouping: fields) { name($0.extendee) }
        var printed: Set<String> = []
        let extendees = fields.map { name($0.extendee) }.filter { printed.insert($0).inserted }
        return sorted(extendees, by: \.self).flatMap {
            block("extend \($0)", [sorted(byExtendee[$0] ?? [], by: \.number).flatMap(field)])
        }
    }

    private func service(_ service: ProtobufFile.Service) -> Lines {
        let methods = sorted(service.methods, by: \.name).flatMap { method -> Lines in
            let input = (method.streamsInput ? "stream " : "") + name(method.input)
            let output = (method.streamsOutput ? "stream " : "") + name(method.output)
            let head = "rpc \(method.name) (\(input)) returns (\(output))"
            return method.options.isEmpty
                ? [head + ";"] : wrapped("", block(head, [statements(method.options)]), ";")
        }
        return block("service \(service.name)", [statements(service.options), methods])
    }

    // MARK: Options

    private func statements(_ options: [ProtobufOption]) -> Lines {
        rewriter.rewrite(options).flatMap {
            wrapped("option \($0.name) = ", value($0.value), ";")
        }
    }

    /// Returns a field or an enum constant with its options in square brackets.
    private func declaration(_ head: String, _ options: [ProtobufOption], end: String = ";")
        -> Lines
    {
        let entries = rewriter.rewrite(options).map {
            wrapped("\($0.name) = ", value($0.value), "")
        }
        guard let first = entries.first else { return [head + end] }
        return entries.count == 1
            ? wrapped(head + " [", first, "]" + end) : list(head + " [", entries, "]" + end)
    }

    private func value(_ value: ProtobufOption.Value) -> Lines {
        switch value {
        case .token(let text): [text]
        case .string(let bytes): [CEscapes.literal(bytes)]
        case .list(let elements): list("[", elements.map(self.value), "]")
        case .message(let fields):
            list(
                "{",
                fields.map {
                    wrapped("\($0.name): ", self.value($0.value), "")
                }, "}")
        }
    }

    private func list(_ open: String, _ entries: [Lines], _ close: String) -> Lines {
        let separated = entries.enumerated().flatMap {
            wrapped("", $1, $0 + 1 < entries.count ? "," : "")
        }
        return [open] + indented(separated) + [close]
    }

    /// Adds `prefix` to the first line and `suffix` to the last line.
    private func wrapped(_ prefix: String, _ lines: Lines, _ suffix: String) -> Lines {
        lines.enumerated().map {
            ($0 == 0 ? prefix : "") + $1 + ($0 + 1 == lines.count ? suffix : "")
        }
    }
}
