/// The contents of a Java `.properties` file. `#` or `!` starts a comment, and a trailing backslash continues a line. A
/// key ends at `=`, `:` or whitespace. The escapes are `\t \n \r \f \uXXXX`. For a duplicate key, the last value wins.
public struct Properties: Hashable, Sendable {
    /// A syntax error in a properties file or an override.
    public enum ParseError: Error, Hashable, Sendable, CustomStringConvertible {
        /// A `\u` escape is not followed by four hexadecimal digits.
        case malformedEscape(line: Int)
        /// An `--override` argument has no `=`.
        case malformedOverride(String)

        public var description: String {
            switch self {
            case .malformedEscape(let line): "line \(line): \\u needs four hexadecimal digits"
            case .malformedOverride(let text): "'\(text)' must be key=value"
            }
        }
    }

    public private(set) var values: [String: String] = [:]
    /// The keys in order of first appearance.
    public private(set) var keys: [String] = []

    public init() {}

    /// Creates the properties with these values, in the order of their keys.
    public init(_ values: [String: String]) { (self.values, keys) = (values, values.keys.sorted()) }

    /// Parses the text of a properties file.
    public init(parsing text: String) throws(ParseError) {
        for (number, line) in Self.logicalLines(text) {
            let (key, value) = Self.split(line)
            let name = try Self.unescape(key, line: number)
            self[name] = try Self.unescape(value, line: number)
        }
    }

    /// The value of `key`. Setting nil removes the key.
    public subscript(key: String) -> String? {
        get { values[key] }
        set {
            if values[key] == nil, newValue != nil { keys.append(key) }
            if newValue == nil { keys.removeAll { $0 == key } }
            values[key] = newValue
        }
    }

    /// Applies `--override key=value`.
    public mutating func override(_ text: String) throws(ParseError) {
        guard let mark = text.firstIndex(of: "="), mark > text.startIndex else {
            throw .malformedOverride(text)
        }
        var key = text[..<mark].drop(while: \.isWhitespace)
        while key.last?.isWhitespace == true { key.removeLast() }
        self[String(key)] = String(text[text.index(after: mark)...])
    }

    /// Returns the logical lines with their starting line numbers. Comments are removed and continuation lines are
    /// joined.
    private static func logicalLines(_ text: String) -> [(number: Int, line: [Unicode.Scalar])] {
        var lines: [(Int, [Unicode.Scalar])] = []
        var open: (number: Int, line: [Unicode.Scalar])?
        for (index, raw) in physicalLines(text).enumerated() {
            let line = raw.drop(while: isBlank)
            if open == nil {
                guard let first = line.first, first != "#", first != "!" else { continue }
            }
            var joined = open ?? (index + 1, [])
            let slashes = line.reversed().prefix { $0 == "\\" }.count
            if slashes % 2 == 1 {
                joined.line += line.dropLast()
                open = joined
            } else {
                joined.line += line
                lines.append(joined)
                open = nil
            }
        }
        if let open { lines.append(open) }
        return lines
    }

    private static func physicalLines(_ text: String) -> [[Unicode.Scalar]] {
        var lines: [[Unicode.Scalar]] = [[]]
        var afterReturn = false
        for scalar in text.unicodeScalars {
            if scalar == "\n", afterReturn {
                afterReturn = false
                continue
            }
            afterReturn = scalar == "\r"
            if scalar == "\n" || scalar == "\r" {
                lines.append([])
            } else {
                lines[lines.count - 1].append(scalar)
            }
        }
        return lines
    }

    /// Splits a line into its key and value without unescaping them.
    private static func split(
        _ line: [Unicode.Scalar]
    ) -> (key: ArraySlice<Unicode.Scalar>, value: ArraySlice<Unicode.Scalar>) {
        var end = line.startIndex
        while end < line.endIndex, !isBlank(line[end]), line[end] != "=", line[end] != ":" {
            end += line[end] == "\\" ? 2 : 1
        }
        end = min(end, line.endIndex)
        var rest = line[end...].drop(while: isBlank)
        if let mark = rest.first, mark == "=" || mark == ":" {
            rest = rest.dropFirst().drop(while: isBlank)
        }
        return (line[..<end], rest)
    }

    private static func unescape(
        _ text: ArraySlice<Unicode.Scalar>, line: Int
    ) throws(ParseError) -> String {
        var units: [UInt16] = []
        var rest = text
        while let scalar = rest.popFirst() {
            guard scalar == "\\" else {
                units += Array(String(scalar).utf16)
                continue
            }
            guard let escaped = rest.popFirst() else { break }
            switch escaped {
            case "t": units.append(0x09)
            case "n": units.append(0x0A)
            case "r": units.append(0x0D)
            case "f": units.append(0x0C)
            case "u":
                // The four digits are a UTF-16 code unit, so two escapes can form one surrogate pair.
                let digits = String(String.UnicodeScalarView(rest.prefix(4)))
                guard digits.utf8.count == 4, digits.allSatisfy(\.isHexDigit),
                    let unit = UInt16(digits, radix: 16)
                else { throw .malformedEscape(line: line) }
                units.append(unit)
                rest = rest.dropFirst(4)
            default: units += Array(String(escaped).utf16)
            }
        }
        return String(decoding: units, as: UTF16.self)
    }

    private static func isBlank(_ scalar: Unicode.Scalar) -> Bool {
        scalar == " " || scalar == "\t" || scalar == "\u{0C}"
    }
}
