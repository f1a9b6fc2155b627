/// The data type of a setting. The raw value is the `ConfigType` code in DescribeConfigs.
public enum SettingKind: Int8, Sendable, CaseIterable {
    /// `true` or `false`.
    case boolean = 1
    /// Any text.
    case string = 2
    /// A 32-bit integer.
    case int = 3
    /// A 16-bit integer.
    case short = 4
    /// A 64-bit integer.
    case long = 5
    /// A floating-point number.
    case double = 6
    /// A list of entries that are separated by commas.
    case list = 7
    /// The name of a Java class.
    case className = 8
    /// A secret text, which is never displayed.
    case password = 9

    /// The type name used in error messages.
    public var name: String {
        switch self {
        case .boolean: "boolean"
        case .string: "string"
        case .int: "int"
        case .short: "short"
        case .long: "long"
        case .double: "double"
        case .list: "list"
        case .className: "class"
        case .password: "password"
        }
    }

    /// Returns the canonical form of `text`, or nil if it is not a value of this type. For example, the text is
    /// trimmed, `TRUE` becomes `true`, and spaces around the commas in a list are removed.
    public func canonical(_ text: String) -> String? {
        let trimmed = text.trimmedAsInJava
        switch self {
        case .boolean:
            let lower = trimmed.lowercased()
            return lower == "true" || lower == "false" ? lower : nil
        case .int: return Int32(trimmed).map { String($0) }
        case .short: return Int16(trimmed).map { String($0) }
        case .long: return Int64(trimmed).map { String($0) }
        case .double: return Self.javaDouble(trimmed).map(Self.javaText)
        case .list:
            let entries = Self.entries(trimmed)
            // A list of blank entries must not become the empty list, which a validator may allow.
            return entries == [""] ? "," : entries.joined(separator: ",")
        case .string, .className: return trimmed
        case .password: return text
        }
    }

    /// Splits a list at commas, trims the entries and removes duplicates (KIP-1161).
    public static func entries(_ text: String) -> [String] {
        let trimmed = text.trimmed
        guard !trimmed.isEmpty else { return [] }
        var seen: Set<String> = []
        return trimmed.split(separator: ",", omittingEmptySubsequences: false)
            .map { String($0).trimmed }
            .filter { seen.insert($0).inserted }
    }

    /// Parses a double as Java does, except that NaN is rejected. Unlike Swift, Java allows a type suffix as in `0.5d`,
    /// has only one spelling of infinity, and requires an exponent in a hexadecimal number.
    private static func javaDouble(_ text: String) -> Double? {
        if ["Infinity", "+Infinity", "-Infinity"].contains(text) { return Double(text) }
        let lower = text.lowercased()
        guard !lower.contains("n"), !lower.contains("x") || lower.contains("p") else { return nil }
        return Double(lower.hasSuffix("d") || lower.hasSuffix("f") ? lower.dropLast() : lower[...])
    }

    /// Formats a double as Java does, for example `1.7976931348623157E308` instead of Swift's `e+308` notation.
    private static func javaText(_ number: Double) -> String {
        guard number.isFinite else { return number > 0 ? "Infinity" : "-Infinity" }
        let text = String(number)
        guard let mark = text.firstIndex(of: "e") else { return text }
        let exponent = text[text.index(after: mark)...].drop { $0 == "+" }
        let mantissa = text[..<mark]
        return mantissa + (mantissa.contains(".") ? "" : ".0") + "E" + exponent
    }
}

extension StringProtocol {
    /// The text without leading and trailing whitespace.
    package var trimmed: String {
        guard let first = firstIndex(where: { !$0.isWhitespace }),
            let last = lastIndex(where: { !$0.isWhitespace })
        else { return "" }
        return String(self[first...last])
    }

    /// The text without leading and trailing spaces and control characters, like Java's `trim`.
    package var trimmedAsInJava: String {
        var bytes = Array(utf8.drop { $0 <= 0x20 })
        while let last = bytes.last, last <= 0x20 { bytes.removeLast() }
        return String(decoding: bytes, as: UTF8.self)
    }
}
