/// A node of a YAML document. Aliases and merge keys are already resolved.
package struct YAMLNode: Equatable, Sendable {
    package enum Value: Equatable, Sendable {
        case null
        /// A scalar's text. Only a plain scalar, which has no quotes, can denote a number.
        case scalar(String, isPlain: Bool)
        case sequence([YAMLNode])
        /// The entries in the order of the file. The keys are unique.
        case mapping([Entry])
    }

    /// One key of a mapping, with its value.
    package struct Entry: Equatable, Sendable {
        package let key: String
        /// The line of the key.
        package let line: Int
        package let node: YAMLNode
    }

    package let value: Value
    /// The line on which the node starts, from 1.
    package let line: Int

    /// Formats `text` as a YAML string. A simple word is returned unchanged. Any other text is quoted and escaped, so
    /// that a YAML 1.1 parser cannot mistake the text for a number, a Boolean, null or YAML syntax.
    package static func scalar(quoting text: String) -> String {
        let reserved = ["null", "true", "false", "yes", "no", "on", "off", "y", "n"]
        if text.first?.isLetter == true, !reserved.contains(text.lowercased()),
            text.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "._-/".contains($0)) })
        {
            return text
        }
        let escaped = text.unicodeScalars.map { scalar -> String in
            if scalar == "\"" || scalar == "\\" { return "\\\(scalar)" }
            if (0x20...0x7E).contains(scalar.value) { return String(scalar) }
            let digits = String(scalar.value, radix: 16)
            return "\\U" + String(repeating: "0", count: 8 - digits.count) + digits
        }
        return "\"\(escaped.joined())\""
    }
}

/// The reason why a file could not be parsed.
package enum YAMLError: Error, Equatable, Sendable {
    case libraryUnavailable(String)
    case invalid(line: Int, String)
}
