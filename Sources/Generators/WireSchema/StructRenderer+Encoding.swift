extension StructRenderer {
    func renderEncoder(_ code: inout CodeWriter) {
        let head = "func encode(to writer: inout ByteWriter, version: Int16) throws(EncodeError)"
        code.line()
        code.block("\(codecAttribute) public \(head)") { code in
            if isMessage { renderVersionGuard("version", &code) }
            let usesFlexible =
                extensions.isEmpty || fields.contains { $0.tag == nil && $0.type.hasLengthPrefix }
            if flexible == "flexible", usesFlexible, let first = message.firstFlexible {
                code.line("let flexible = version >= \(first)")
            }
            for field in fields {
                if extendsToEnd(field) {
                    encodeUnprefixed(selfProperty(field), field.type, to: "writer", &code)
                } else {
                    encodeInPlace(field, &code)
                }
            }
            guard hasFlexibleVersions else { return }
            guard extensions.isEmpty else {
                return code.line("try encodeTaggedSection(to: &writer, version: version)")
            }
            encodeTaggedSection(&code)
        }
    }

    /// Emits the encoder of the tagged section as a method, for a struct with extension fields. A specialized encoder
    /// of the struct calls that method instead of packing the fields itself.
    func renderTaggedSectionEncoder(_ code: inout CodeWriter) {
        guard !extensions.isEmpty else { return }
        let head = "func encodeTaggedSection(to writer: inout ByteWriter, version: Int16)"
        code.line()
        code.line("/// Appends the tagged section, which is the last part of the encoding.")
        code.block("\(codecAttribute) public \(head) throws(EncodeError)") { code in
            if flexible == "flexible", let first = message.firstFlexible {
                code.line("let flexible = version >= \(first)")
            }
            encodeTaggedSection(&code)
        }
    }

    /// Emits the code that encodes an untagged field. In versions that lack the field, the code rejects a non-default
    /// value.
    private func encodeInPlace(_ field: Field, _ code: inout CodeWriter) {
        let rejection = { (code: inout CodeWriter) in
            code.line("throw .fieldNotInVersion(\"\(path).\(field.name)\", version)")
        }
        let isAbsentSomewhere = condition(field.versions) != nil
        let rejectsValue = isAbsentSomewhere && !field.isIgnorable
        if let range = untaggedVersions(field) {
            let test = condition(range)
            code.when(test) { encode(field, isTagged: false, to: "writer", &$0) }
            guard rejectsValue else { return }
            // Do not reject the value in versions where the field is tagged. The tagged section writes it later.
            let absent =
                field.tag.flatMap { absenceCondition($0.versions).map { " && \($0)" } } ?? ""
            if field.tag != nil, absent.isEmpty { return }
            code.otherwise("else if \(differsFromDefault(field))\(absent)", rejection)
        } else if rejectsValue, let test = absenceCondition(field.versions) {
            code.block("if \(test) && \(differsFromDefault(field))", rejection)
        }
    }

    /// Returns a Swift condition that is true if `version` is outside `range`, or nil if `range` covers all versions.
    private func absenceCondition(_ range: VersionRange) -> String? {
        if range.lower > versions.lower, range.upper >= versions.upper {
            return "version < \(range.lower)"
        }
        return condition(range).map { "!(\($0))" }
    }

    private func encode(
        _ field: Field, isTagged: Bool, to writer: String, _ code: inout CodeWriter
    ) {
        let name = selfProperty(field)
        let compact = flexible(field, isTagged: isTagged)
        let quoted = "\"\(path).\(field.name)\""
        switch field.type {
        case .bool, .int8, .int16, .uint16, .int32, .uint32, .int64, .float64, .uuid:
            let function = Self.swiftType(field.type).lowercased()
            let value = isErrorCode(field) ? "\(name).rawValue" : name
            code.line("\(writer).\(function == "double" ? "float64" : function)(\(value))")
        case .string, .identifier:
            let type = Self.swiftType(field.type)
            encodeNullable(
                field, &code,
                nullable: "try \(writer).nullable\(type)(\(name), \(quoted), flexible: \(compact))"
            ) { "try \(writer).\(type.lowercased())(\($0), \(quoted), flexible: \(compact))" }
        case .bytes, .records:
            encodeNullable(
                field, &code,
                nullable: "try \(writer).nullableBytes(\(name), flexible: \(compact))"
            ) { "try \(writer).bytes(\($0), flexible: \(compact))" }
        case .structure:
            encodeStructure(field, isTagged: isTagged, to: writer, &code)
        case .array(let element):
            encodeArray(field, element, compact, to: writer, &code)
        }
    }

    /// Emits the code that encodes a string or bytes field: `nullable` in versions where it may be null, and `plain` in
    /// others.
    private func encodeNullable(
        _ field: Field, _ code: inout CodeWriter, nullable: String, plain: (String) -> String
    ) {
        let name = selfProperty(field)
        let unwrapped = "try required(\(name), \"\(path).\(field.name)\")"
        switch nullability(field) {
        case "true": code.line(nullable)
        case "false": code.line(plain(name))
        case let test:
            code.block("if \(test)") { $0.line(nullable) }
            code.otherwise("else") { $0.line(plain(unwrapped)) }
        }
    }

    private func encodeStructure(
        _ field: Field, isTagged: Bool, to writer: String, _ code: inout CodeWriter
    ) {
        let name = selfProperty(field)
        let version = version(of: field.type.structureName ?? "")
        let call = { (value: String) in "try \(value).encode(to: &\(writer), version: \(version))" }
        let marker = { (isPresent: Bool) in
            isTagged
                ? "\(writer).unsignedVarint(\(isPresent ? 1 : 0))"
                : "\(writer).int8(\(isPresent ? 1 : -1))"
        }
        let test = nullability(field)
        guard test != "false" else {
            code.line(call(name))
            return
        }
        code.block("if let value = \(name)") { code in
            code.when(test == "true" ? nil : test) { $0.line(marker(true)) }
            code.line(call("value"))
        }
        if test == "true" {
            code.otherwise("else") { $0.line(marker(false)) }
        } else {
            code.otherwise("else if \(test)") { $0.line(marker(false)) }
            code.otherwise("else") { $0.line("throw .unexpectedNull(\"\(path).\(field.name)\")") }
        }
    }

    private func encodeArray(
        _ field: Field, _ element: FieldType, _ compact: String, to writer: String,
        _ code: inout CodeWriter
    ) {
        let name = selfProperty(field)
        let elements = { (code: inout CodeWriter, name: String) in
            switch element {
            case .string, .identifier:
                code.line(
                    "try \(writer).\(Self.swiftType(element).lowercased())s("
                        + "\(name), \"\(path).\(field.name)\", flexible: \(compact))"
                )
            case .structure(let type):
                code.line("\(writer).arrayCount(\(name).count, flexible: \(compact))")
                code.line(
                    "try \(name).forEachBorrowed { element throws(EncodeError) in "
                        + "try element.encode(to: &\(writer), version: \(version(of: type))) }")
            default:
                let list = element == .uuid ? "uuids" : "integers"
                code.line("\(writer).\(list)(\(name), flexible: \(compact))")
            }
        }
        let test = nullability(field)
        guard field.nullable != nil else {
            elements(&code, name)
            return
        }
        code.block("if let value = \(name)") { elements(&$0, "value") }
        code.otherwise(test == "true" ? "else" : "else if \(test)") {
            $0.line("\(writer).nullArray(flexible: \(compact))")
        }
        guard test != "true" else { return }
        code.otherwise("else") { $0.line("throw .unexpectedNull(\"\(path).\(field.name)\")") }
    }

    private func encodeTaggedSection(_ code: inout CodeWriter) {
        let tagged = taggedFields
        guard !tagged.isEmpty || !extensions.isEmpty else {
            code.line(
                "try writer.taggedFields("
                    + "unknownTaggedFields, flexible: \(flexible), version: version)")
            return
        }
        let section = { (code: inout CodeWriter) in
            code.line("var section = TaggedSection(unknownTaggedFields)")
            for (field, tag) in tagged {
                let test = condition(tag.versions).map { "\($0) && " } ?? ""
                code.block("if \(test)\(differsFromDefault(field))") { code in
                    code.line("var body = ByteWriter(capacity: 16)")
                    encode(field, isTagged: true, to: "body", &code)
                    code.line("section.add(\(tag.number), body.finish())")
                }
            }
            for field in extensions { encodeExtension(field, &code) }
            code.line("try section.write(to: &writer)")
        }
        guard flexible == "flexible" else { return section(&code) }
        code.block("if flexible", section)
        let tests = ["!unknownTaggedFields.isEmpty"] + extensions.map(presenceCondition)
        code.otherwise("else if " + tests.joined(separator: " || ")) {
            $0.line("throw .taggedFieldsNotInVersion(version)")
        }
    }
}
