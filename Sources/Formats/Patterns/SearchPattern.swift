internal import CRE2

/// An untrusted regular expression that may match any part of a text, as in the `pattern` keyword of JSON Schema.
///
/// RE2 executes the pattern in linear time. A pattern that RE2 cannot express, such as one with a look-ahead, runs as a
/// `CapturingPattern` under that type's match limits.
// SAFETY: this object owns the pointer from `init` to `deinit`. RE2 allows concurrent matching.
@safe public final class SearchPattern: @unchecked Sendable {
    /// The maximum pattern length in bytes.
    public static let lengthMax = 8_192
    private static let memoryMax: Int64 = 1 << 20
    /// The memory limit for a pattern that fits into it. RE2 fills the rest of a limit with a cache while it matches,
    /// and a schema may have thousands of patterns.
    private static let smallMemoryMax: Int64 = 64 << 10
    /// The highest number of instructions with which RE2 can still run an automaton within `smallMemoryMax`.
    private static let smallSizeMax: Int32 = 200
    /// The names that ECMAScript has for Unicode's main categories, and RE2's names for them.
    private static let categories = [
        "Letter": "L", "Lowercase_Letter": "Ll", "Uppercase_Letter": "Lu", "Mark": "M",
        "Number": "N", "digit": "Nd", "Decimal_Number": "Nd", "Punctuation": "P", "Symbol": "S",
        "Separator": "Z",
    ]

    private let compiled: OpaquePointer
    private let backtracking: CapturingPattern?

    /// Compiles a pattern in the syntax of ECMAScript or Java.
    public init(_ text: String) throws(PatternError) {
        guard text.utf8.count <= Self.lengthMax else { throw .tooLong(limit: Self.lengthMax) }
        let translated = Self.translate(text)
        var handle = unsafe Self.compile(translated, memory: Self.smallMemoryMax)
        if unsafe cre2_error(handle) != nil || cre2_size(handle) > Self.smallSizeMax {
            unsafe cre2_free(handle)
            unsafe handle = Self.compile(translated, memory: Self.memoryMax)
        }
        do {
            backtracking = unsafe cre2_error(handle) == nil ? nil : try Self.anchored(translated)
        } catch {
            unsafe cre2_free(handle)
            throw error
        }
        unsafe compiled = handle
    }

    deinit { unsafe cre2_free(compiled) }

    private static func compile(_ text: String, memory: Int64) -> OpaquePointer {
        var text = text
        // SAFETY: RE2 copies the pattern before it returns.
        let handle = text.withUTF8 { bytes in
            unsafe bytes.withMemoryRebound(to: CChar.self) {
                unsafe cre2_make($0.baseAddress, $0.count, memory)
            }
        }
        guard let handle = unsafe handle else { preconditionFailure("RE2 returned a null pattern") }
        return unsafe handle
    }

    /// True if the pattern needs more than the small memory limit.
    public var isLarge: Bool { size > Self.smallSizeMax }

    /// The size of the compiled pattern in instructions, or for a backtracking pattern its step limit.
    public var size: Int {
        backtracking == nil ? Int(unsafe cre2_size(compiled)) : Int(CapturingPattern.stepsMax)
    }

    /// Returns an upper bound on the steps of `occurs(in:)` for a text of `length` bytes.
    public func steps(forLength length: Int) -> Int {
        // One backtracking step can scan the whole text.
        size
            * (backtracking == nil
                ? length + 1 : 1 + min(length, CapturingPattern.textLengthMax) / 64)
    }

    /// Returns whether the pattern matches any part of `text`.
    public func occurs(in text: String) throws(PatternError) -> Bool {
        if let backtracking { return try backtracking.matches(text) }
        var text = text
        // SAFETY: the text is only read, and only within this closure.
        return text.withUTF8 { bytes in
            unsafe bytes.withMemoryRebound(to: CChar.self) {
                unsafe cre2_search(compiled, $0.baseAddress, $0.count) == 1
            }
        }
    }

    /// Turns a search into one anchored match, because PCRE2 applies its step limit to each start position.
    private static func anchored(_ pattern: String) throws(PatternError) -> CapturingPattern {
        // The enclosing group would hide unbalanced parentheses.
        _ = try CapturingPattern(pattern)
        return try CapturingPattern("(?s:.*?)(?:\(pattern))(?s:.*)")
    }

    /// Rewrites `\u0041` and `\p{Letter}` in the form that RE2 and PCRE2 accept.
    private static func translate(_ pattern: String) -> String {
        var rest = pattern[...].unicodeScalars
        var output = ""
        while let scalar = rest.popFirst() {
            output.unicodeScalars.append(scalar)
            guard scalar == "\\", let letter = rest.popFirst() else { continue }
            let name = String(rest.dropFirst().prefix(20).prefix { $0 != "}" })
            if letter == "u" {
                let isBraced = rest.first == "{"
                output += isBraced ? "x" : "x{\(String(rest.prefix(4)))}"
                rest = rest.dropFirst(isBraced ? 0 : 4)
            } else if letter == "p" || letter == "P", let category = categories[name] {
                output += "\(letter){\(category)}"
                rest = rest.dropFirst(name.utf8.count + 2)
            } else {
                output.unicodeScalars.append(letter)
            }
        }
        return output
    }
}
