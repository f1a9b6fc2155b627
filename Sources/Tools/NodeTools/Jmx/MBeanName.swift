internal import ToolKit

/// An MBean name or name pattern in the syntax of Java's `ObjectName`: `domain:key=value,…`.
struct MBeanName: Hashable, Sendable, CustomStringConvertible {
    struct Property: Hashable, Sendable {
        let key: String
        let value: String
    }

    let domain: String
    /// The key properties in their original order. Matching ignores the order.
    let properties: [Property]
    /// True if the pattern's property list contains `*`, which allows additional properties.
    let allowsExtraProperties: Bool

    init(_ domain: String, _ properties: [Property]) {
        self.domain = domain
        self.properties = properties
        allowsExtraProperties = false
    }

    /// Parses an object name from the command line.
    init(parsing text: String) throws(ToolFailure) {
        guard let colon = text.firstIndex(of: ":") else { throw Self.malformed(text) }
        var properties: [Property] = []
        var allowsExtraProperties = false
        for part in Self.parts(text[text.index(after: colon)...]) {
            if part == "*", !allowsExtraProperties {
                allowsExtraProperties = true
                continue
            }
            guard let equals = part.firstIndex(of: "="), equals > part.startIndex,
                part.index(after: equals) < part.endIndex
            else { throw Self.malformed(text) }
            let property = Property(
                key: String(part[..<equals]), value: String(part[part.index(after: equals)...]))
            guard !properties.contains(where: { $0.key == property.key }) else {
                throw .usage("'\(text)' has the key \(property.key) twice")
            }
            properties.append(property)
        }
        domain = String(text[..<colon])
        self.properties = properties
        self.allowsExtraProperties = allowsExtraProperties
    }

    private static func malformed(_ text: String) -> ToolFailure {
        .usage("'\(text)' is not an object name; write domain:key=value,...")
    }

    /// Splits `text` at the commas outside quotes.
    private static func parts(_ text: Substring) -> [Substring] {
        var isQuoted = false
        var isEscaped = false
        return text.split(omittingEmptySubsequences: false) { character in
            if isEscaped {
                isEscaped = false
            } else if character == "\\" {
                isEscaped = isQuoted
            } else if character == "\"" {
                isQuoted.toggle()
            }
            return character == "," && !isQuoted
        }
    }

    var description: String {
        let list = properties.map { "\($0.key)=\($0.value)" } + (allowsExtraProperties ? ["*"] : [])
        return "\(domain):\(list.joined(separator: ","))"
    }

    // MARK: Patterns

    /// True if the name contains a wildcard.
    var isPattern: Bool {
        allowsExtraProperties
            || ([domain] + properties.map(\.value)).contains { $0.contains { "*?".contains($0) } }
    }

    /// Returns true if `bean` matches this name. The bean must have every listed property, and may have others only if
    /// `allowsExtraProperties` is set.
    func matches(_ bean: MBeanName) -> Bool {
        guard allowsExtraProperties || properties.count == bean.properties.count,
            Self.matches(bean.domain, domain)
        else { return false }
        return properties.allSatisfy { wanted in
            bean.properties.contains {
                $0.key == wanted.key && Self.matches($0.value, wanted.value)
            }
        }
    }

    /// Matches a glob in which `*` is any text and `?` is one character. Runs in O(text length × pattern length).
    private static func matches(_ text: String, _ pattern: String) -> Bool {
        let text = Array(text)
        let pattern = Array(pattern)
        var (place, at) = (0, 0)
        // The backtracking point: the position of the last `*` and the end of the text that it has consumed.
        var star: (at: Int, taken: Int)?
        while place < text.count {
            if at < pattern.count, pattern[at] == "*" {
                star = (at, place)
                at += 1
            } else if at < pattern.count, pattern[at] == "?" || pattern[at] == text[place] {
                place += 1
                at += 1
            } else if let last = star {
                star = (last.at, last.taken + 1)
                place = last.taken + 1
                at = last.at + 1
            } else {
                return false
            }
        }
        return pattern[at...].allSatisfy { $0 == "*" }
    }

    /// Formats a property value as Kafka does. The value is quoted unless it consists of letters, digits and a few safe
    /// characters.
    static func value(_ text: String) -> String {
        let isPlain = text.unicodeScalars.allSatisfy { scalar in
            switch scalar {
            case "a"..."z", "A"..."Z", "0"..."9", "_", "-", "%", ".", " ", "\t": true
            default: false
            }
        }
        guard !isPlain else { return text }
        var quoted = "\""
        for character in text {
            switch character {
            case "\n": quoted += "\\n"
            case "\\", "\"", "*", "?": quoted += "\\\(character)"
            default: quoted.append(character)
            }
        }
        return quoted + "\""
    }
}
