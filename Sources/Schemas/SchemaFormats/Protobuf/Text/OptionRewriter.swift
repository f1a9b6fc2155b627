/// A rewriter that brings the options of a Protobuf element into a uniform form before they are printed.
///
/// The same options can be written in several ways, and Confluent's Java library prints a schema in its own way before
/// it looks the schema up (decision 0166).
struct OptionRewriter {
    enum Form {
        /// The options as they were written, except that the values of a repeated field form one list. Confluent's
        /// Java library and Confluent's registry print this form.
        case canonical
        /// The form in which equivalent options have the same text: sorted and fully qualified names, a message instead
        /// of paths such as `(a).b`, decimal numbers, and lists only for several values.
        case normalized
        /// The normalized form with `normalizingLatin1Spelling` applied. This form is used only for comparisons.
        case comparable
    }

    /// The maximum number of enclosing scopes, besides the root scope, that are searched for a custom option's name.
    private static let scopesMax = 16

    /// The assignment of a value to an option or a field. `path` holds the name components that remain to be processed.
    private typealias Assignment = (path: ArraySlice<String>, value: ProtobufOption.Value)

    let form: Form
    private let extensionNames: Set<String>
    /// The prefixes with which a relative name is resolved, innermost first.
    private var prefixes: [String] = []

    /// Creates a rewriter. `scope` is the package of the file.
    init(form: Form, extensionNames: Set<String>, scope: String?) {
        (self.form, self.extensionNames) = (form, extensionNames)
        enterScope(scope ?? "")
    }

    /// Sets the full name of the message whose options are rewritten next.
    mutating func enterScope(_ scope: String) {
        guard form != .canonical, !extensionNames.isEmpty else { return }
        let ends =
            scope.utf8.indices.filter { scope.utf8[$0] == UInt8(ascii: ".") } + [scope.endIndex]
        prefixes = ends.suffix(Self.scopesMax).reversed().map { String(scope[..<$0]) + "." } + [""]
    }

    func rewrite(_ options: [ProtobufOption]) -> [ProtobufOption] {
        guard form != .canonical else {
            return options.map {
                ProtobufOption(name: $0.name, value: Self.canonicalValue($0.value))
            }
        }
        // Emit one statement for each value of a repeated option, because an option's value cannot be a list.
        return mergeValuesByName(options.map { (splitOptionName(of: $0.name)[...], $0.value) })
            .flatMap { name, values in
                let statementName = name.hasPrefix("[") ? "(\(name.dropFirst().dropLast()))" : name
                return values.map { ProtobufOption(name: statementName, value: $0) }
            }
    }

    private static func canonicalValue(_ value: ProtobufOption.Value) -> ProtobufOption.Value {
        switch value {
        case .token, .string: return value
        case .list(let elements): return .list(elements.map(canonicalValue))
        case .message(let fields):
            var byName = Dictionary(grouping: fields, by: \.name)
            return .message(
                fields.compactMap { field in
                    byName.removeValue(forKey: field.name).map { same in
                        let joined =
                            same.count == 1 ? field.value : .list(same.flatMap(\.value.elements))
                        return ProtobufOption(name: field.name, value: canonicalValue(joined))
                    }
                })
        }
    }

    /// Returns the normalized values of each name, sorted by name. The values of one name keep their order.
    private func mergeValuesByName(_ assignments: [Assignment]) -> [(
        name: String, values: [ProtobufOption.Value]
    )] {
        let byName = Dictionary(grouping: assignments) { $0.path.first ?? "" }
        return byName.sorted { $0.key < $1.key }.map { name, same in
            var values = same.filter { $0.path.count <= 1 }.flatMap(\.value.elements)
            var nested: [Assignment] = same.filter { $0.path.count > 1 }.map {
                ($0.path.dropFirst(), $0.value)
            }
            guard !nested.isEmpty else { return (name, values.map(normalizedValue)) }
            // `(a) = { b: 1 }` and `(a).c = 2` set fields of the same message.
            if case .message(let fields)? = values.last {
                values.removeLast()
                nested = Self.fieldAssignments(fields) + nested
            }
            return (name, values.map(normalizedValue) + [messageValue(nested)])
        }
    }

    private static func fieldAssignments(_ fields: [ProtobufOption]) -> [Assignment] {
        fields.map { ([$0.name], $0.value) }
    }

    private func messageValue(_ assignments: [Assignment]) -> ProtobufOption.Value {
        .message(
            mergeValuesByName(assignments).filter { !$0.values.isEmpty }.map { name, values in
                ProtobufOption(name: name, value: values.count == 1 ? values[0] : .list(values))
            })
    }

    private func normalizedValue(_ value: ProtobufOption.Value) -> ProtobufOption.Value {
        switch value {
        case .token(let text): .token(Self.decimalText(text) ?? text)
        case .string(let bytes):
            .string(form == .comparable ? Self.normalizingLatin1Spelling(bytes) : bytes)
        case .list(let elements): .list(elements.map(normalizedValue))
        case .message(let fields): messageValue(Self.fieldAssignments(fields))
        }
    }

    /// Splits the name of an option into the names of fields, as a message value spells them. For example, `(a.b).c`
    /// has the parts `[a.b]` and `c`.
    private func splitOptionName(of name: String) -> [String] {
        var (parts, rest): ([String], Substring) = ([], name[...])
        while let first = rest.first {
            let part = rest.prefix { $0 != (first == "(" ? ")" : ".") }
            parts.append(
                first == "(" ? "[\(qualifiedExtensionName(part.dropFirst()))]" : String(part))
            rest = rest[part.endIndex...].dropFirst(first == "(" ? 2 : 1)
        }
        return parts
    }

    /// Returns the full name of an extension. A name that no file declares stays as it was written.
    private func qualifiedExtensionName(_ name: Substring) -> String {
        let relative = String(name.drop { $0 == "." })
        guard name.first != "." else { return relative }
        return prefixes.lazy.map { $0 + relative }.first(where: extensionNames.contains) ?? relative
    }

    /// Returns the decimal form of a number, or nil if the token is not a finite number.
    private static func decimalText(_ token: String) -> String? {
        let sign = token.hasPrefix("-") ? "-" : ""
        let digits = String(token.dropFirst(sign.count)).lowercased()
        guard let first = digits.first, first.isNumber || first == "." else { return nil }
        let integer =
            digits.hasPrefix("0x")
            ? UInt64(digits.dropFirst(2), radix: 16) : UInt64(digits, radix: first == "0" ? 8 : 10)
        if let integer { return integer == 0 ? "0" : sign + String(integer) }
        guard let number = Double(digits.hasSuffix("f") ? String(digits.dropLast()) : digits),
            number.isFinite
        else { return nil }
        guard let whole = Int64(exactly: number) else { return sign + String(number) }
        return whole == 0 && !sign.isEmpty ? "-0.0" : sign + String(whole)
    }

    /// Repeatedly replaces the UTF-8 encodings of U+0080 to U+00FF with single bytes, until no such encoding remains.
    ///
    /// Confluent's Java library reads the escape `\351` as the character U+00E9 instead of as a byte, and prints that
    /// character without an escape. This function maps both spellings to the same bytes.
    private static func normalizingLatin1Spelling(_ bytes: [UInt8]) -> [UInt8] {
        var folded: [UInt8] = []
        for var byte in bytes {
            while let lead = folded.last, lead & 0xFE == 0xC2, byte & 0xC0 == 0x80 {
                folded.removeLast()
                byte = lead << 6 | byte & 0x3F
            }
            folded.append(byte)
        }
        return folded
    }
}
