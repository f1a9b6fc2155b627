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
            importPaths(file.imports).map { "import \(CEscapes.quotedLiteral(Array($0.utf8)));" }
            + importPaths(file.publicImports).map {
                "import public \(CEscapes.quotedLiteral(Array($0.utf8)));"
            }
        let sections = [
            imports, optionStatements(file.options),
            definitionLines(file.messages, file.enums, usedBy: file.extensions),
            extensionLines(file.extensions),
            sortedIfNormalized(file.services, by: \.name).flatMap(serviceLines),
        ]
        let lines = header + sections.flatMap { $0.isEmpty ? [] : [""] + $0 }
        return lines.map { $0 + "\n" }.joined()
    }

    /// Returns the paths of import statements. Confluent's Java library drops a repeated import.
    private func importPaths(_ imports: [String]) -> [String] {
        var seen: Set<String> = []
        return sortedIfNormalized(imports, by: \.self).filter {
            rewriter.form == .canonical || seen.insert($0).inserted
        }
    }

    /// Returns the fields in the order in which they are printed. Confluent's Java library prints groups last.
    private func fieldsInPrintOrder(_ fields: [ProtobufField]) -> [ProtobufField] {
        sortedIfNormalized(
            fields.filter { $0.kind != .group } + fields.filter { $0.kind == .group }, by: \.number)
    }

    private func sortedIfNormalized<Element>(
        _ elements: [Element], by key: (Element) -> some Comparable
    )
        -> [Element]
    {
        isNormalized ? elements.sorted { key($0) < key($1) } : elements
    }

    /// Returns `head` and the sections in braces, with an empty line between two sections.
    private func bracedBlockLines(_ head: String, _ sections: [Lines]) -> Lines {
        let body = Array(sections.filter { !$0.isEmpty }.joined(separator: [""]))
        return body.isEmpty ? [head + " {}"] : [head + " {"] + indented(body) + ["}"]
    }

    /// Indents the lines. This method also checks for cancellation, because it runs at every level of nesting.
    private func indented(_ lines: Lines) -> Lines {
        SchemaCancellation.isCancelled ? [] : lines.map { $0.isEmpty ? "" : "  " + $0 }
    }

    private func printedTypeName(_ type: ProtobufTypeName?) -> String {
        type.map { isNormalized ? "." + $0.fullName : $0.written } ?? ""
    }

    // MARK: Types

    /// Returns the messages and enums of one scope, except the messages that are printed as a map or a group of
    /// `fields`.
    private func definitionLines(
        _ messages: [ProtobufMessage], _ enums: [ProtobufEnum], usedBy fields: [ProtobufField]
    ) -> Lines {
        let inlined = Set(
            fields.filter { $0.kind == .group || isPrintedAsMap($0) }.compactMap(\.typeName))
        return messages.filter { !inlined.contains($0.fullName) }.flatMap {
            bracedBlockLines("message \($0.name)", messageBody($0))
        }
            + sortedIfNormalized(enums, by: \.name).flatMap(enumLines)
    }

    private func messageBody(_ message: ProtobufMessage) -> [Lines] {
        var inner = self
        inner.rewriter.enterScope(message.fullName)
        return inner.messageSections(of: message)
    }

    private func messageSections(of message: ProtobufMessage) -> [Lines] {
        let oneofs = sortedIfNormalized(message.oneofs) { $0.fields.map(\.number).min() ?? 0 }
            .flatMap {
                bracedBlockLines(
                    "oneof \($0.name)",
                    [
                        optionStatements($0.options),
                        fieldsInPrintOrder($0.fields).flatMap(fieldLines),
                    ])
            }
        return [
            reservedLines(message.reserved, max: Self.fieldNumberMax),
            optionStatements(message.options),
            fieldsInPrintOrder(message.fields.filter { $0.oneof == nil }).flatMap(fieldLines),
            oneofs,
            rangeTexts(message.extensionRanges, max: Self.fieldNumberMax).map {
                "extensions \($0);"
            },
            extensionLines(message.extensions),
            definitionLines(
                message.messages, message.enums, usedBy: message.fields + message.extensions),
        ]
    }

    private func isPrintedAsMap(_ field: ProtobufField) -> Bool {
        types.mapEntry(of: field) != nil
            && (isNormalized || types.message(of: field)?.isGenerated == true)
    }

    private func fieldLines(_ field: ProtobufField) -> Lines {
        func fieldTypeName(_ field: ProtobufField) -> String {
            field.type == nil ? "\(field.kind)" : printedTypeName(field.type)
        }
        let label = field.label == .none ? "" : field.label.rawValue + " "
        if field.kind == .group, let group = types.message(of: field) {
            let head = declarationLines(
                "\(label)group \(group.name) = \(field.number)", field.options, end: "")
            return head.dropLast() + bracedBlockLines(head.suffix(1).joined(), messageBody(group))
        }
        var head = label + fieldTypeName(field)
        if isPrintedAsMap(field), let (key, value) = types.mapEntry(of: field) {
            head = "map<\(fieldTypeName(key)), \(fieldTypeName(value))>"
        }
        // Some clients write the default `json_name` of every field explicitly. Normalization removes it.
        let implied = ProtobufOption(
            name: "json_name", value: .string(Array(ProtobufField.camelCase(field.name).utf8)))
        let options = field.options.filter { !isNormalized || $0 != implied }
        return declarationLines("\(head) \(field.name) = \(field.number)", options)
    }

    private func enumLines(_ type: ProtobufEnum) -> Lines {
        // The first constant stays first, because it is the enum's default value.
        let constants =
            type.constants.prefix(1)
            + sortedIfNormalized(Array(type.constants.dropFirst()), by: \.number)
        let lines = constants.flatMap { declarationLines("\($0.name) = \($0.number)", $0.options) }
        return bracedBlockLines(
            "enum \(type.name)",
            [reservedLines(type.reserved, max: .max), optionStatements(type.options) + lines])
    }

    private func reservedLines(_ reserved: ReservedFields, max: Int32) -> Lines {
        let names = sortedIfNormalized(reserved.names, by: \.self).map {
            CEscapes.quotedLiteral(Array($0.utf8))
        }
        return (rangeTexts(reserved.ranges, max: max) + names).map { "reserved \($0);" }
    }

    private func rangeTexts(_ ranges: [ClosedRange<Int32>], max: Int32) -> [String] {
        sortedIfNormalized(ranges, by: \.lowerBound).map {
            $0.count == 1
                ? "\($0.lowerBound)"
                : "\($0.lowerBound) to \($0.upperBound == max ? "max" : "\($0.upperBound)")"
        }
    }

    private func extensionLines(_ fields: [ProtobufField]) -> Lines {
        let byExtendee = Dictionary(grouping: fields) { printedTypeName($0.extendee) }
        var printed: Set<String> = []
        let extendees = fields.map { printedTypeName($0.extendee) }.filter {
            printed.insert($0).inserted
        }
        return sortedIfNormalized(extendees, by: \.self).flatMap {
            bracedBlockLines(
                "extend \($0)",
                [sortedIfNormalized(byExtendee[$0] ?? [], by: \.number).flatMap(fieldLines)])
        }
    }

    private func serviceLines(_ service: ProtobufFile.Service) -> Lines {
        let methods = sortedIfNormalized(service.methods, by: \.name).flatMap { method -> Lines in
            let input = (method.streamsInput ? "stream " : "") + printedTypeName(method.input)
            let output = (method.streamsOutput ? "stream " : "") + printedTypeName(method.output)
            let head = "rpc \(method.name) (\(input)) returns (\(output))"
            return method.options.isEmpty
                ? [head + ";"]
                : addingPrefixAndSuffix(
                    "", bracedBlockLines(head, [optionStatements(method.options)]), ";")
        }
        return bracedBlockLines(
            "service \(service.name)", [optionStatements(service.options), methods])
    }

    // MARK: Options

    private func optionStatements(_ options: [ProtobufOption]) -> Lines {
        rewriter.rewrite(options).flatMap {
            addingPrefixAndSuffix("option \($0.name) = ", optionValueLines($0.value), ";")
        }
    }

    /// Returns a field or an enum constant with its options in square brackets.
    private func declarationLines(_ head: String, _ options: [ProtobufOption], end: String = ";")
        -> Lines
    {
        let entries = rewriter.rewrite(options).map {
            addingPrefixAndSuffix("\($0.name) = ", optionValueLines($0.value), "")
        }
        guard let first = entries.first else { return [head + end] }
        return entries.count == 1
            ? addingPrefixAndSuffix(head + " [", first, "]" + end)
            : bracketedListLines(head + " [", entries, "]" + end)
    }

    private func optionValueLines(_ value: ProtobufOption.Value) -> Lines {
        switch value {
        case .token(let text): [text]
        case .string(let bytes): [CEscapes.quotedLiteral(bytes)]
        case .list(let elements): bracketedListLines("[", elements.map(optionValueLines), "]")
        case .message(let fields):
            bracketedListLines(
                "{",
                fields.map {
                    addingPrefixAndSuffix("\($0.name): ", optionValueLines($0.value), "")
                }, "}")
        }
    }

    private func bracketedListLines(_ open: String, _ entries: [Lines], _ close: String) -> Lines {
        let separated = entries.enumerated().flatMap {
            addingPrefixAndSuffix("", $1, $0 + 1 < entries.count ? "," : "")
        }
        return [open] + indented(separated) + [close]
    }

    private func addingPrefixAndSuffix(_ prefix: String, _ lines: Lines, _ suffix: String) -> Lines
    {
        lines.enumerated().map {
            ($0 == 0 ? prefix : "") + $1 + ($0 + 1 == lines.count ? suffix : "")
        }
    }
}
