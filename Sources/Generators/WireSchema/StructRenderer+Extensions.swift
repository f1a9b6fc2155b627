/// The code for extension fields. The size of a tagged field delimits its value, so the value has no length prefix.
extension StructRenderer {
    func renderProperty(ofExtension field: Field, _ code: inout CodeWriter) {
        for line in field.documentation { code.line("/// \(line)") }
        code.line("/// An extension field with the tag \(field.tag?.hexadecimal ?? "").")
        let type = field.type == .bool ? "Bool = false" : "\(Self.swiftType(field.type))?"
        code.line("public var \(property(field)): \(type)")
    }

    /// Returns a Swift condition that is true if the extension field is present.
    func presenceCondition(_ field: Field) -> String {
        field.type == .bool ? selfProperty(field) : "\(selfProperty(field)) != nil"
    }

    /// Returns true if `field` is a string, bytes or an array that ends the value of an extension field.
    func extendsToEnd(_ field: Field) -> Bool {
        layout == .extensionValue && field.name == fields.last?.name && field.type.hasLengthPrefix
    }

    /// Emits the `case` that decodes an extension field.
    func decodeExtension(_ field: Field, _ code: inout CodeWriter) {
        code.line("case \(field.tag?.hexadecimal ?? ""):")
        code.indented { code in
            // `endTaggedField` rejects a flag that is not empty.
            guard field.type != .bool else { return code.line("\(selfProperty(field)) = true") }
            code.line("var body = try reader.extensionValue(size)")
            decodeUnprefixed(field, from: "body", &code)
            code.line("try body.finish()")
        }
    }

    func decodeUnprefixed(_ field: Field, from source: String, _ code: inout CodeWriter) {
        let element = field.type.element
        let read =
            switch element {
            case .string: "\(source).repairedString(\(source).remaining)"
            case .identifier: "Identifier(\(source).repairedString(\(source).remaining))"
            case .bytes, .records: "\(source).bytes(\(source).remaining)"
            case .structure(let type): "\(type)(from: &\(source), version: version)"
            default: "\(source).\(reader(element))()"
            }
        guard field.type.isArray else { return code.line("\(selfProperty(field)) = try \(read)") }
        code.line("var list: \(Self.swiftType(field.type)) = []")
        code.line("while \(source).remaining > 0 { list.append(try \(read)) }")
        code.line("\(selfProperty(field)) = list")
    }

    /// Emits the code that adds an extension field to `section` if the field is present.
    func encodeExtension(_ field: Field, _ code: inout CodeWriter) {
        let tag = field.tag?.hexadecimal ?? ""
        guard field.type != .bool else {
            return code.line("if \(selfProperty(field)) { section.add(\(tag), .empty) }")
        }
        code.block("if let value = \(selfProperty(field))") { code in
            code.line("var body = ByteWriter(capacity: 32)")
            encodeUnprefixed("value", field.type, to: "body", &code)
            code.line("section.add(\(tag), body.finish())")
        }
    }

    func encodeUnprefixed(
        _ value: String, _ type: FieldType, to writer: String, _ code: inout CodeWriter
    ) {
        switch type {
        case .array(let element):
            code.block("for element in \(value)") {
                encodeUnprefixed("element", element, to: writer, &$0)
            }
        case .string: code.line("\(writer).utf8(\(value))")
        case .identifier: code.line("\(writer).utf8(\(value).text)")
        case .bytes, .records: code.line("\(writer).bytes(\(value))")
        case .structure: code.line("try \(value).encode(to: &\(writer), version: version)")
        default: code.line("\(writer).\(reader(type))(\(value))")
        }
    }
}
