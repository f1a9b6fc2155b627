extension StructRenderer {
    /// The names of the fields that identify the resource of an error, in order of preference.
    private static let resourceFieldNames = [
        "Name", "TopicName", "Topic", "GroupId", "TransactionalId", "ResourceName", "User", "Key",
        "Feature",
        "LogDir", "TopicId", "PartitionIndex", "PartitionId", "Partition", "Index",
    ]

    /// Emits `collectErrors`, which lists the error codes of a response or of a struct in a response. A struct that
    /// cannot contain an error code does not get the method.
    func renderErrorCollection(_ code: inout CodeWriter) {
        guard message.kind == .response, isMessage || containsErrorCode(fields) else { return }
        let resource = resourceName
        code.line()
        code.block("public func collectErrors(into errors: inout ResponseErrors)") { code in
            if resource != nil { code.line("let first = errors.entries.count") }
            if let error = fields.first(where: isErrorCode) {
                let hasMessage = fields.contains { $0.name == "ErrorMessage" && $0.type == .string }
                code.block("if \(selfProperty(error)) != .none") { code in
                    code.line(
                        "errors.add(\(selfProperty(error))\(hasMessage ? ", message: self.errorMessage" : ""))"
                    )
                }
            }
            for field in fields where containsErrorCode(nestedFields(of: field)) {
                let (name, isOptional) = (selfProperty(field), field.nullable != nil)
                let call =
                    field.type.isArray
                    ? "forEachBorrowed { $0.collectErrors(into: &errors) }"
                    : "collectErrors(into: &errors)"
                code.line("\(name)\(isOptional ? "?" : "").\(call)")
            }
            if let resource {
                code.line(
                    "if errors.entries.count > first { errors.addParent(\(resource), from: first) }"
                )
            }
        }
    }

    /// The Swift expression for the name of the resource, such as a topic, that this struct describes. The value is nil
    /// if no field of the struct holds such a name.
    private var resourceName: String? {
        let candidates = Self.resourceFieldNames.lazy.compactMap { name in
            fields.first { $0.name == name && !$0.type.isArray && $0.type.structureName == nil }
        }
        guard !isMessage, let field = candidates.first else { return nil }
        let name = text(of: field)
        // Newer versions of some APIs replace the topic's name with its ID.
        guard field.type.isString, let id = fields.first(where: { $0.name == "TopicId" }) else {
            return name
        }
        return "(\(name)).isEmpty ? \(text(of: id)) : (\(name))"
    }

    private func text(of field: Field) -> String {
        field.nullable == nil
            ? "\(selfProperty(field)).description" : "\(selfProperty(field))?.description ?? \"\""
    }

    private func nestedFields(of field: Field) -> [Field] {
        message.structures.first { $0.name == field.type.structureName }?.fields ?? []
    }

    private func containsErrorCode(_ fields: [Field]) -> Bool {
        fields.contains { isErrorCode($0) || containsErrorCode(nestedFields(of: $0)) }
    }
}
