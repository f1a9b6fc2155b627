public import Model

/// A single JAAS login module entry, which is the value of `sasl.jaas.config`.
///
///     org.apache.kafka.common.security.plain.PlainLoginModule required username="ann" password="secret";
public struct LoginModule: Hashable, Sendable {
    /// The class name of the login module without its package.
    public let name: String
    /// The options of the module, such as `username`.
    public let options: [Identifier: String]

    /// A JAAS syntax error. It never includes option values, because they can be passwords.
    public enum ParseError: Error, Hashable, Sendable, CustomStringConvertible {
        /// The text does not start with the class name of a login module.
        case noModule
        /// The class name is not followed by a control flag, such as `required`.
        case noFlag
        /// An option has no value.
        case noValue(option: String)
        /// The quoted value of an option has no closing quotation mark.
        case unterminatedString(option: String)
        /// The module does not end with a semicolon.
        case noSemicolon
        /// More text follows the module.
        case secondModule

        public var description: String {
            switch self {
            case .noModule: "the login module name is missing"
            case .noFlag: "the login module name is not followed by a control flag such as required"
            // The supposed option may be the rest of a password that contains a space or a quote.
            case .noValue:
                "an option has no value. Write name=\"value\", and escape quotes in the value"
            case .unterminatedString(let option): "the value of \(option) has no closing quote"
            case .noSemicolon: "the entry does not end with a semicolon"
            case .secondModule: "the entry has more than one login module"
            }
        }
    }

    /// Parses the value of `sasl.jaas.config`, which must contain exactly one login module.
    ///
    /// - Throws: ``ParseError`` if the text is malformed.
    public init(parsing text: String) throws(ParseError) {
        var parser = Parser(text)
        try self.init(&parser)
        guard parser.isAtEnd else { throw .secondModule }
    }

    /// Parses the next login module entry from JAAS text, which may contain several entries.
    init(_ parser: inout Parser) throws(ParseError) {
        guard let name = parser.word() else { throw .noModule }
        let flags = ["required", "requisite", "sufficient", "optional"]
        guard let flag = parser.word(), flags.contains(flag.lowercased()) else { throw .noFlag }
        var options: [Identifier: String] = [:]
        while let option = parser.word() {
            options[Identifier(option)] = try parser.value(of: option)
        }
        guard parser.take(";") else { throw .noSemicolon }
        self.name = name.split(separator: ".").last.map { String($0) } ?? name
        self.options = options
    }

    /// The entry in JAAS syntax.
    var text: String {
        var text = "\(name) required"
        for (option, value) in options.sorted(by: { $0.key < $1.key }) {
            text += " \(option)=\""
            for scalar in value.unicodeScalars {
                if scalar == "\\" || scalar == "\"" { text += "\\" }
                text.unicodeScalars.append(scalar)
            }
            text += "\""
        }
        return text + ";"
    }

    struct Parser {
        /// The backslash escape sequences. Any other escaped character is taken literally.
        private static let escapes: [Unicode.Scalar: Unicode.Scalar] = [
            "n": "\n", "r": "\r", "t": "\t",
        ]

        private let text: [Unicode.Scalar]
        private var index = 0
        /// Whether the text is a JAAS file, which can also contain comments and sections in braces.
        private let isFile: Bool

        init(_ text: String, isFile: Bool = false) {
            self.text = Array(text.unicodeScalars)
            self.isFile = isFile
        }

        private mutating func skipBlanks() {
            while index < text.count {
                if text[index].properties.isWhitespace {
                    index += 1
                } else if isFile, text[index...].starts(with: "//".unicodeScalars) {
                    while index < text.count, text[index] != "\n" { index += 1 }
                } else if isFile, text[index...].starts(with: "/*".unicodeScalars) {
                    index += 2
                    while index < text.count, !text[index...].starts(with: "*/".unicodeScalars) {
                        index += 1
                    }
                    index = min(index + 2, text.count)
                } else {
                    return
                }
            }
        }

        private func isMark(_ scalar: Unicode.Scalar) -> Bool {
            ["=", ";", "\"", "'"].contains(scalar) || isFile && ["{", "}"].contains(scalar)
        }

        var isAtEnd: Bool {
            mutating get {
                skipBlanks()
                return index == text.count
            }
        }

        mutating func take(_ scalar: Unicode.Scalar) -> Bool {
            skipBlanks()
            guard index < text.count, text[index] == scalar else { return false }
            index += 1
            return true
        }

        /// Reads a token up to the next whitespace or delimiter. Returns nil if the token is empty.
        mutating func word() -> String? {
            skipBlanks()
            var word = String.UnicodeScalarView()
            while index < text.count, !text[index].properties.isWhitespace, !isMark(text[index]) {
                word.append(text[index])
                index += 1
            }
            return word.isEmpty ? nil : String(word)
        }

        /// Reads an equals sign and the value after it, which is a token or a quoted string.
        mutating func value(of option: String) throws(ParseError) -> String {
            guard take("=") else { throw .noValue(option: option) }
            skipBlanks()
            guard index < text.count, ["\"", "'"].contains(text[index]) else {
                guard let word = word() else { throw .noValue(option: option) }
                return word
            }
            let quote = text[index]
            index += 1
            var value = String.UnicodeScalarView()
            while index < text.count, text[index] != quote {
                var scalar = text[index]
                if scalar == "\\", index + 1 < text.count {
                    index += 1
                    scalar = Self.escapes[text[index]] ?? text[index]
                }
                value.append(scalar)
                index += 1
            }
            guard index < text.count else { throw .unterminatedString(option: option) }
            index += 1
            return String(value)
        }
    }
}
