internal import ConnectDatabase

/// A statement that `DDLInterpreter` does not understand.
struct UnknownSyntax: Error {}

/// A cursor over the tokens of a SQL statement.
struct SQLTokens {
    enum Token: Equatable {
        /// A keyword, a name without quotes, or a number.
        case word(String)
        case quotedName(String)
        case string(String)
        case symbol(Unicode.Scalar)
    }

    /// The bits of `sql_mode` that change how a statement is read. They are the same in MySQL and MariaDB.
    struct Mode: OptionSet {
        let rawValue: UInt64

        static let realAsFloat = Mode(rawValue: 1)
        static let ansiQuotes = Mode(rawValue: 1 << 2)
        static let noBackslashEscapes = Mode(rawValue: 1 << 20)
    }

    /// The number of tokens after which the rest of a statement is ignored. No DDL statement is that long.
    private static let countMax = 1 << 20

    let mode: Mode
    private(set) var tokens: ArraySlice<Token>

    private init(tokens: ArraySlice<Token>, mode: Mode) {
        (self.tokens, self.mode) = (tokens, mode)
    }

    /// Splits a statement into tokens. The contents of a versioned comment, such as `/*!80023 INVISIBLE */`, count as
    /// part of the statement.
    init(_ text: String, mode: Mode = []) {
        var (rest, tokens, isInVersionedComment) = (Array(text.utf8)[...], [Token](), false)
        while let byte = rest.first, tokens.count < Self.countMax {
            if rest.starts(with: "/*!".utf8) || rest.starts(with: "/*M!".utf8) {
                rest = rest.drop { $0 != UInt8(ascii: "!") }.dropFirst().drop { $0.isDigit }
                isInVersionedComment = true
            } else if isInVersionedComment, rest.starts(with: "*/".utf8) {
                (rest, isInVersionedComment) = (rest.dropFirst(2), false)
            } else if rest.starts(with: "/*".utf8) {
                rest = rest.dropFirst(2)
                while !rest.isEmpty, !rest.starts(with: "*/".utf8) { rest = rest.dropFirst() }
                rest = rest.dropFirst(2)
            } else if byte == UInt8(ascii: "#")
                || (rest.starts(with: "--".utf8) && rest.dropFirst(2).first ?? 0 <= 32)
            {
                rest = rest.drop { $0 != UInt8(ascii: "\n") }
            } else if byte <= 32 || byte == UInt8(ascii: ";") {
                rest = rest.dropFirst()
            } else {
                tokens.append(Self.readToken(&rest, first: byte, mode: mode))
            }
        }
        self.init(tokens: tokens[...], mode: mode)
    }

    private static func readToken(_ rest: inout ArraySlice<UInt8>, first: UInt8, mode: Mode)
        -> Token
    {
        if first == UInt8(ascii: "`") || (first == UInt8(ascii: "\"") && mode.contains(.ansiQuotes))
        {
            return .quotedName(readQuoted(&rest, hasEscapes: false))
        }
        if first == UInt8(ascii: "'") || first == UInt8(ascii: "\"") {
            return .string(readQuoted(&rest, hasEscapes: !mode.contains(.noBackslashEscapes)))
        }
        guard first.isInWord else { return .symbol(Unicode.Scalar(rest.removeFirst())) }
        let word = rest.prefix { $0.isInWord }
        rest = rest.dropFirst(word.count)
        return .word(word.string)
    }

    private static func readQuoted(_ rest: inout ArraySlice<UInt8>, hasEscapes: Bool) -> String {
        let quote = rest.removeFirst()
        let escapes: [Unicode.Scalar: [UInt8]] = [
            "0": [0], "b": [8], "t": [9], "n": [10], "r": [13], "Z": [26], "%": [92, 37],
            "_": [92, 95],
        ]
        var contents: [UInt8] = []
        while let byte = rest.popFirst(), byte != quote || rest.first == quote {
            if byte == UInt8(ascii: "\\"), hasEscapes, let escaped = rest.popFirst() {
                contents += escapes[Unicode.Scalar(escaped)] ?? [escaped]
            } else {
                contents.append(byte == quote ? rest.removeFirst() : byte)
            }
        }
        return contents[...].string
    }

    var isAtEnd: Bool { tokens.isEmpty }

    /// The next token in uppercase if the token is a word, and otherwise an empty string.
    var keyword: String {
        if case .word(let text)? = tokens.first { text.uppercased() } else { "" }
    }

    @discardableResult
    mutating func next() -> Token? { tokens.popFirst() }

    /// If the next tokens are the given uppercase keywords, in order, this method consumes the tokens and returns true.
    @discardableResult
    mutating func accept(_ keywords: String...) -> Bool {
        var copy = self
        for keyword in keywords {
            guard copy.keyword == keyword else { return false }
            copy.next()
        }
        self = copy
        return true
    }

    /// If the next token is one of the given uppercase keywords, this method consumes the token and returns true.
    @discardableResult
    mutating func accept(anyOf keywords: Set<String>) -> Bool {
        keywords.contains(keyword) && next() != nil
    }

    @discardableResult
    mutating func accept(symbol: Unicode.Scalar) -> Bool {
        tokens.first == .symbol(symbol) && next() != nil
    }

    /// Moves past the first occurrence of a keyword outside parentheses. Returns false if the keyword does not occur.
    mutating func skip(past keyword: String) -> Bool {
        while !isAtEnd { if accept(keyword) { return true } else { skipItem() } }
        return false
    }

    /// Consumes and returns the tokens up to the first occurrence of any of `keywords` outside parentheses, or all
    /// tokens if no keyword occurs. The keywords must be uppercase. A word that follows a dot is a name and not a
    /// keyword.
    mutating func take(before keywords: Set<String>) -> SQLTokens {
        let start = tokens
        while !isAtEnd, !keywords.contains(keyword) {
            // A dot that follows digits is a decimal point instead of a name separator. In `ON a = 1. JOIN b`, the word
            // JOIN is therefore a keyword.
            let isNumber = !keyword.isEmpty && keyword.utf8.allSatisfy(\.isDigit)
            skipItem()
            while accept(symbol: "."), !isNumber { skipItem() }
        }
        return SQLTokens(tokens: start.dropLast(tokens.count), mode: mode)
    }

    /// Returns true if any remaining token is the given uppercase keyword.
    func contains(keyword: String) -> Bool {
        tokens.contains {
            if case .word(let text) = $0 { text.uppercased() == keyword } else { false }
        }
    }

    /// Moves past one token, or past a whole group in parentheses.
    mutating func skipItem() { if group() == nil { next() } }

    mutating func name() throws(UnknownSyntax) -> String {
        switch next() {
        case .word(let text), .quotedName(let text), .string(let text): return text
        case .symbol, nil: throw UnknownSyntax()
        }
    }

    /// Moves past a group in parentheses, and returns its contents. Returns nil if no group is next.
    mutating func group() -> SQLTokens? {
        guard accept(symbol: "(") else { return nil }
        var depth = 1
        let contents = tokens.prefix {
            depth += $0 == .symbol("(") ? 1 : $0 == .symbol(")") ? -1 : 0
            return depth > 0
        }
        tokens = tokens.dropFirst(contents.count + 1)
        return SQLTokens(tokens: contents, mode: mode)
    }

    /// The remaining tokens, split at the commas outside parentheses.
    var items: [SQLTokens] {
        var depth = 0
        return tokens.split {
            depth += $0 == .symbol("(") ? 1 : $0 == .symbol(")") ? -1 : 0
            return depth == 0 && $0 == .symbol(",")
        }.map { SQLTokens(tokens: $0, mode: mode) }
    }

    /// Reads `CHARACTER SET x` or `COLLATE x`, and returns the character set in lowercase. The result is empty if the
    /// clause does not determine a character set, and nil if no such clause is next.
    mutating func characterSet() throws(UnknownSyntax) -> String? {
        let isCollation = accept("COLLATE")
        guard
            isCollation || accept("CHARSET") || accept("CHARACTER", "SET") || accept("CHAR", "SET")
        else { return nil }
        accept(symbol: "=")
        let name = String(try name().lowercased().prefix { $0 != "_" })
        return isCollation && ["default", "uca1400"].contains(name) ? "" : name
    }
}

extension UInt8 {
    var isDigit: Bool { self &- 48 < 10 }

    fileprivate var isInWord: Bool {
        isDigit || (self | 0x20) &- 97 < 26 || self >= 0x80 || self == UInt8(ascii: "_")
            || self == UInt8(ascii: "$")
    }
}
