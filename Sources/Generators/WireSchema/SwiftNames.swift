/// The conversion of schema names to Swift names: `TopicIds` → `topicIDs`, `NewIsr` → `newISR`, `Isr` → `isr`. Type
/// names are not changed.
enum SwiftNames {
    private static let acronyms: [String: String] = ["Id": "ID", "Ids": "IDs", "Isr": "ISR"]

    private static let keywords: Set<String> = [
        "as", "break", "case", "catch", "class", "continue", "default", "defer", "deinit", "do",
        "else", "enum", "extension", "fallthrough", "false", "fileprivate", "for", "func", "guard",
        "if", "import", "in", "init", "inout", "internal", "is", "let", "nil", "operator",
        "private", "protocol", "public", "repeat", "rethrows", "return", "self", "static",
        "struct", "subscript", "super", "switch", "throw", "throws", "true", "try", "typealias",
        "var", "where", "while",
    ]

    /// Returns the Swift property name for a field.
    static func property(_ name: String) -> String {
        var tokens: [String] = []
        for character in name {
            if character.isUppercase || tokens.isEmpty { tokens.append("") }
            tokens[tokens.count - 1].append(character)
        }
        let rest = tokens.dropFirst().map { acronyms[$0] ?? $0 }
        return escaped(tokens[0].lowercased() + rest.joined())
    }

    /// Returns the enum case or constant name for a type by lowercasing its first letter.
    static func lowerFirst(_ name: String) -> String {
        escaped(name.prefix(1).lowercased() + name.dropFirst())
    }

    /// Returns the field's JSON name as Kafka prints it.
    static func json(_ name: String) -> String {
        name.prefix(1).lowercased() + name.dropFirst()
    }

    /// Converts a type name to upper snake case, as Kafka's dump tools print record types. `PartitionRecord` becomes
    /// `PARTITION_RECORD`.
    static func snake(_ name: String) -> String {
        var text = ""
        var wasCapital = true
        for character in name {
            // Consecutive capitals form one word: `KRaftVersion` becomes `KRAFT_VERSION`.
            if character.isUppercase, !wasCapital { text += "_" }
            wasCapital = character.isUppercase
            text += character.uppercased()
        }
        return text
    }

    private static func escaped(_ name: String) -> String {
        keywords.contains(name) ? "`\(name)`" : name
    }
}
