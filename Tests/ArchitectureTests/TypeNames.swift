/// The type names that one Swift file declares and uses, found by a lexical scan of its UTF-8 bytes. The scan skips
/// line comments and string literals, but includes string interpolations.
struct TypeNames {
    /// The top-level types that other files can refer to.
    private(set) var exported: Set<String> = []
    /// The unqualified, capitalized names that the file uses and does not declare.
    private(set) var used: Set<String> = []

    init(_ text: String) {
        var scanner = WordScanner(text)
        var declared: Set<String> = []
        var previous = ""
        var isPrivate = false
        while let word = scanner.next() {
            defer { previous = word.text }
            if word.startsLine { isPrivate = false }
            if word.isCapitalized {
                if Self.declarationKeywords.contains(previous) {
                    declared.insert(word.text)
                    if !word.isIndented, !isPrivate { exported.insert(word.text) }
                } else if !word.followsDot {
                    used.insert(word.text)
                }
            } else if !word.isIndented, word.text == "private" || word.text == "fileprivate" {
                isPrivate = true
            }
        }
        used.subtract(declared)
    }

    private static let declarationKeywords: Set<String> = [
        "struct", "class", "enum", "protocol", "actor", "typealias",
    ]
}

/// A scanner that returns the keywords and identifiers of Swift code. It compares bytes with ASCII codes, because
/// `Character` and range patterns are too slow in a debug build.
private struct WordScanner {
    struct Word {
        let text: String
        let isCapitalized: Bool
        let followsDot: Bool
        /// True for the first word of a line.
        let startsLine: Bool
        /// True if the word's line starts with a space.
        let isIndented: Bool
    }

    private static let newline = UInt8(ascii: "\n"), space = UInt8(ascii: " ")
    private static let quote = UInt8(ascii: "\""), backslash = UInt8(ascii: "\\")
    private static let slash = UInt8(ascii: "/"), hash = UInt8(ascii: "#")
    private static let open = UInt8(ascii: "("), close = UInt8(ascii: ")")
    private static let dot = UInt8(ascii: ".")

    /// The source text, padded with newlines at both ends so that the scanner can look one byte back and two bytes
    /// ahead.
    private let bytes: [UInt8]
    private let end: Int
    private var position = 0
    private var startsLine = true
    private var isIndented = false
    private var parenthesisDepth = 0
    /// The string literals whose interpolations are open, from the outermost to the innermost.
    private var interpolations: [(parenthesisDepth: Int, isMultiline: Bool)] = []

    init(_ text: String) {
        bytes = Array("\n\(text)\n\n\n".utf8)
        end = bytes.count - 2
    }

    mutating func next() -> Word? {
        while position < end {
            let byte = bytes[position]
            if Self.isWordByte(byte) { return word() }
            position += 1
            if byte == Self.space { continue }
            if byte == Self.newline {
                startsLine = true
                isIndented = bytes[position] == Self.space
            } else if byte == Self.slash, bytes[position] == Self.slash {
                while bytes[position] != Self.newline { position += 1 }
            } else if byte == Self.quote {
                let isRaw = bytes[position - 2] == Self.hash
                skipString(isMultiline: skipTwoQuotes(), isRaw: isRaw)
            } else if byte == Self.open {
                parenthesisDepth += 1
            } else if byte == Self.close {
                if let string = interpolations.last, string.parenthesisDepth == parenthesisDepth {
                    interpolations.removeLast()
                    skipString(isMultiline: string.isMultiline, isRaw: false)
                } else {
                    parenthesisDepth -= 1
                }
            }
        }
        return nil
    }

    private mutating func word() -> Word {
        let start = position
        while Self.isWordByte(bytes[position]) { position += 1 }
        defer { startsLine = false }
        return Word(
            text: String(decoding: bytes[start..<position], as: UTF8.self),
            isCapitalized: bytes[start] >= 0x41 && bytes[start] <= 0x5A,
            followsDot: bytes[start - 1] == Self.dot, startsLine: startsLine, isIndented: isIndented
        )
    }

    /// Advances past the end of a string literal, or into its next interpolation.
    private mutating func skipString(isMultiline: Bool, isRaw: Bool) {
        while position < end {
            let byte = bytes[position]
            position += 1
            if byte == Self.backslash, !isRaw {
                position += 1
                if bytes[position - 1] == Self.open {
                    interpolations.append((parenthesisDepth, isMultiline))
                    return
                }
            } else if byte == Self.quote, !isMultiline || skipTwoQuotes() {
                if !isRaw || bytes[position] == Self.hash { return }
            }
        }
    }

    /// Advances past the rest of a multiline string's delimiter. Returns false if there is none.
    private mutating func skipTwoQuotes() -> Bool {
        guard bytes[position] == Self.quote, bytes[position + 1] == Self.quote else { return false }
        position += 2
        return true
    }

    /// Returns true for an ASCII letter, a digit or an underscore.
    private static func isWordByte(_ byte: UInt8) -> Bool {
        if byte >= 0x61 { return byte <= 0x7A }
        if byte >= 0x41 { return byte <= 0x5A || byte == 0x5F }
        return byte >= 0x30 && byte <= 0x39
    }
}
