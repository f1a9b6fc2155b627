internal import ConnectAPI
internal import Patterns

/// The parser of `JSONPath`. It rejects all syntax that `JSONPath` does not implement.
struct JSONPathParser {
    private static let depthMax = 16

    private var rest: Substring
    private var depth = 0

    /// Parses a path, which starts with `$`.
    static func parse(_ text: String) throws(InvalidValue) -> JSONPath {
        var parser = JSONPathParser(rest: text[...])
        try parser.expect("$")
        let path = try parser.readSteps()
        guard parser.rest.allSatisfy(\.isWhitespace) else { throw parser.syntaxError }
        return path
    }

    private var syntaxError: InvalidValue {
        InvalidValue(
            "The JSON path is invalid or unsupported in its last \(rest.count) characters. A path may have "
                + "members, indexes and filters, as in $[?(@.status == 'paid' && @.lines[0].count > 1)]."
        )
    }

    private mutating func accept(_ token: String) -> Bool {
        let trimmed = rest.drop(while: \.isWhitespace)
        guard trimmed.hasPrefix(token) else { return false }
        rest = trimmed.dropFirst(token.count)
        return true
    }

    private mutating func expect(_ token: String) throws(InvalidValue) {
        guard accept(token) else { throw syntaxError }
    }

    private mutating func readWord() -> Substring {
        rest = rest.drop(while: \.isWhitespace)
        let word = rest.prefix { $0.isLetter || $0.isNumber || "_-$@".contains($0) }
        rest = rest.dropFirst(word.count)
        return word
    }

    private mutating func readSteps() throws(InvalidValue) -> JSONPath {
        var steps: [JSONPath.Step] = []
        while true {
            if accept(".[") || accept("[") {
                steps.append(try readBracketContents())
                try expect("]")
            } else if accept(".") {
                let name = readWord()
                guard !name.isEmpty else { throw syntaxError }
                steps.append(.member(String(name)))
            } else {
                return JSONPath(steps: steps)
            }
        }
    }

    private mutating func readBracketContents() throws(InvalidValue) -> JSONPath.Step {
        if accept("?") { return .filter(try readTerm()) }
        if let name = try readQuotedText() { return .member(name) }
        guard let index = Int32(readWord()) else { throw syntaxError }
        return .index(Int(index))
    }

    private mutating func readQuotedText() throws(InvalidValue) -> String? {
        guard let quote = ["'", "\""].first(where: { accept($0) }) else { return nil }
        return try readText(until: Character(quote), keepsEscapes: false)
    }

    private mutating func readText(until end: Character, keepsEscapes: Bool) throws(InvalidValue)
        -> String
    {
        var text = ""
        while let character = rest.popFirst() {
            if character == end { return text }
            guard character == "\\", let escaped = rest.popFirst() else {
                text.append(character)
                continue
            }
            guard keepsEscapes || "\\'\"/".contains(escaped) else { throw syntaxError }
            text += keepsEscapes ? "\\\(escaped)" : "\(escaped)"
        }
        throw syntaxError
    }

    private mutating func readCondition() throws(InvalidValue) -> JSONPath.Condition {
        var alternatives: [JSONPath.Condition] = []
        repeat {
            var terms: [JSONPath.Condition] = []
            repeat { terms.append(try readTerm()) } while accept("&&")
            alternatives.append(.all(terms))
        } while accept("||")
        return .any(alternatives)
    }

    private mutating func readTerm() throws(InvalidValue) -> JSONPath.Condition {
        depth += 1
        defer { depth -= 1 }
        guard depth <= Self.depthMax else { throw syntaxError }
        if accept("!") { return .not(try readTerm()) }
        if accept("(") {
            let condition = try readCondition()
            try expect(")")
            return condition
        }
        let left = try readOperand()
        if accept("=~") { return .matches(left, try readPattern()) }
        if let comparison = JSONPath.Comparison.allCases.first(where: { accept($0.rawValue) }) {
            return .comparison(left, comparison, try readOperand())
        }
        guard case .path(let path) = left else { throw syntaxError }
        return .exists(path)
    }

    private mutating func readPattern() throws(InvalidValue) -> CapturingPattern {
        try expect("/")
        let text = try readText(until: "/", keepsEscapes: true)
        let flags = accept("i") ? "(?i)" : ""
        do throws(PatternError) { return try CapturingPattern(flags + text) } catch {
            throw InvalidValue("The regular expression is invalid: \(error)")
        }
    }

    private mutating func readOperand() throws(InvalidValue) -> JSONPath.Operand {
        if accept("@") { return .path(try readSteps()) }
        guard accept("[") else { return .literal(try readLiteral()) }
        var elements: [Value] = []
        repeat { elements.append(try readLiteral()) } while accept(",")
        try expect("]")
        return .literal(.array(elements))
    }

    private mutating func readLiteral() throws(InvalidValue) -> Value {
        if let text = try readQuotedText() { return .string(text) }
        var word = String(readWord())
        if accept(".") { word += "." + readWord() }
        if word == "null" { return .null }
        if let flag = Bool(word) { return .boolean(flag) }
        if let integer = Int64(word) { return .int64(integer) }
        guard let number = Double(word), number.isFinite else { throw syntaxError }
        return .float64(number)
    }
}
