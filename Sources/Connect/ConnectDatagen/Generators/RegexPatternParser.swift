internal import ConnectAPI

/// The parser of the annotation `regex`. It accepts literals, character classes, groups, alternatives and quantifiers.
struct RegexPatternParser {
    private typealias CodePoints = [ClosedRange<UInt32>]

    private static let depthMax = 32
    /// The characters that `.` and a negated class generate.
    private static let printableASCII: ClosedRange<UInt32> = 0x20...0x7E
    private static let digits: CodePoints = [0x30...0x39]
    private static let wordCharacters: CodePoints = [
        0x30...0x39, 0x41...0x5A, 0x5F...0x5F, 0x61...0x7A,
    ]

    private var input: ArraySlice<Unicode.Scalar>
    /// The number of repetitions that a quantifier without an upper bound may add to its minimum.
    private let extraRepetitions: Int

    /// - Parameter extraRepetitions: The limit for `*`, `+` and `{n,}`, in addition to their minimum count.
    static func parse(_ text: String, extraRepetitions: Int) throws(InvalidValue) -> RegexPattern {
        var parser = Self(
            input: Array(text.unicodeScalars)[...], extraRepetitions: extraRepetitions)
        let pattern = try parser.parseAlternatives(depth: 0)
        guard parser.input.isEmpty else { throw regexError("has an unmatched ')'") }
        return pattern
    }

    private static func regexError(_ predicate: String) -> InvalidValue {
        InvalidValue("The regex \(predicate).")
    }

    private static func makePattern(_ kind: RegexPattern.Kind) throws(InvalidValue) -> RegexPattern
    {
        let pattern = RegexPattern(kind)
        guard pattern.cost <= RegexPattern.costMax else {
            throw regexError("can match strings that are too long")
        }
        return pattern
    }

    private mutating func consume(_ expected: Unicode.Scalar) -> Bool {
        guard input.first == expected else { return false }
        input.removeFirst()
        return true
    }

    private mutating func parseAlternatives(depth: Int) throws(InvalidValue) -> RegexPattern {
        guard depth <= Self.depthMax else {
            throw Self.regexError("has more than \(Self.depthMax) nested groups")
        }
        var branches: [RegexPattern] = []
        repeat {
            var parts: [RegexPattern] = []
            while let next = input.first, next != "|", next != ")" {
                input.removeFirst()
                parts.append(try parseQuantifier(of: try parseAtom(next, depth: depth)))
            }
            branches.append(try Self.makePattern(.sequence(parts)))
        } while consume("|")
        return branches.count == 1 ? branches[0] : try Self.makePattern(.alternatives(branches))
    }

    private mutating func parseAtom(_ first: Unicode.Scalar, depth: Int) throws(InvalidValue)
        -> RegexPattern
    {
        switch first {
        case "(":
            if consume("?"), !consume(":") {
                throw Self.regexError("has an unsupported group '(?'")
            }
            let group = try parseAlternatives(depth: depth + 1)
            guard consume(")") else { throw Self.regexError("has an unmatched '('") }
            return group
        case "[": return RegexPattern(.characters(try parseCharacterClass()))
        case ".": return RegexPattern(.characters([Self.printableASCII]))
        case "\\": return RegexPattern(.characters(try parseEscape()))
        case "*", "+", "?", "{": throw Self.regexError("has nothing to repeat before '\(first)'")
        // An anchor matches the empty string. A dollar sign before other text is a literal, as in `$[0-9]+`.
        case "^": return RegexPattern(.sequence([]))
        case "$" where input.isEmpty: return RegexPattern(.sequence([]))
        default: return RegexPattern(.characters([first.value...first.value]))
        }
    }

    private mutating func parseQuantifier(of atom: RegexPattern) throws(InvalidValue)
        -> RegexPattern
    {
        let bounds: (lowest: Int?, highest: Int?)
        if consume("?") {
            bounds = (0, 1)
        } else if consume("*") {
            bounds = (0, extraRepetitions)
        } else if consume("+") {
            bounds = (1, 1 + extraRepetitions)
        } else if consume("{") {
            let lowest = parseRepetitionCount()
            let highest =
                consume(",") ? parseRepetitionCount() ?? (lowest ?? 0) + extraRepetitions : lowest
            bounds = (lowest, consume("}") ? highest : nil)
        } else {
            return atom
        }
        guard let lowest = bounds.lowest, let highest = bounds.highest, lowest <= highest else {
            throw Self.regexError("has an invalid quantifier in braces")
        }
        // A lazy quantifier matches the same strings as a greedy quantifier.
        _ = consume("?")
        return try Self.makePattern(.repetition(atom, counts: lowest...highest))
    }

    /// Parses up to nine digits, so that the product of a count and a cost cannot overflow.
    private mutating func parseRepetitionCount() -> Int? {
        let digits = input.prefix(9).prefix { ("0"..."9").contains($0) }
        input.removeFirst(digits.count)
        return Int(String(String.UnicodeScalarView(digits)))
    }

    private mutating func parseCharacterClass() throws(InvalidValue) -> CodePoints {
        let isNegated = consume("^")
        var ranges: CodePoints = []
        while !consume("]") {
            let member = try parseClassMember()
            guard member.count == 1, member[0].count == 1, input.dropFirst().first != "]",
                consume("-")
            else {
                ranges += member
                continue
            }
            let last = try parseClassMember()
            guard last.count == 1, last[0].count == 1, last[0].lowerBound >= member[0].lowerBound
            else { throw Self.regexError("has an invalid range in a character class") }
            ranges.append(member[0].lowerBound...last[0].lowerBound)
        }
        if isNegated { ranges = Self.complement(of: ranges) }
        guard !ranges.isEmpty else { throw Self.regexError("has a class without a character") }
        return ranges
    }

    private mutating func parseClassMember() throws(InvalidValue) -> CodePoints {
        guard let next = input.popFirst() else { throw Self.regexError("has an unmatched '['") }
        return next == "\\" ? try parseEscape() : [next.value...next.value]
    }

    private mutating func parseEscape() throws(InvalidValue) -> CodePoints {
        guard let next = input.popFirst() else { throw Self.regexError("ends with a backslash") }
        switch next {
        case "d": return Self.digits
        case "D": return Self.complement(of: Self.digits)
        case "w": return Self.wordCharacters
        case "W": return Self.complement(of: Self.wordCharacters)
        case "s": return [0x20...0x20]
        case "S": return [0x21...0x7E]
        case "t": return [0x09...0x09]
        case "n": return [0x0A...0x0A]
        case "r": return [0x0D...0x0D]
        case "a"..."z", "A"..."Z", "0"..."9":
            throw Self.regexError("has the unsupported escape sequence \\\(next)")
        default: return [next.value...next.value]
        }
    }

    private static func complement(of ranges: CodePoints) -> CodePoints {
        printableASCII.filter { code in !ranges.contains { $0.contains(code) } }.map { $0...$0 }
    }
}
