import Patterns
import Testing

@Suite("Patterns in Java's syntax")
struct CapturingPatternTests {
    private func replace(
        _ pattern: String, _ replacement: String, in text: String, all: Bool = true
    ) throws -> String {
        let compiled = try CapturingPattern(pattern)
        return try compiled.replacing(
            in: text, with: Replacement(replacement, for: compiled), all: all)
    }

    @Test(arguments: [
        (#"(?!admin)\w+"#, "ann", "admin1"), (#".*(?<=,O=X)"#, "CN=a,O=X", "CN=a,O=Y"),
        (#"(a|b)\1"#, "aa", "ab"), ("a|ab", "ab", "abc"), (#"\p{Alpha}+"#, "ab", "é"),
        (#"[\p{Digit}x]+"#, "1x", "y"), ("[a-z&&[^aeiou]]+", "xyz", "xaz"),
        ("[a-c[x-z]]+", "ax", "a]"), ("[^a[b]]", "c", "b"), ("[:alpha:]", ":", "b"),
        (#"\u00e9\0101"#, "éA", "eA"), (#"\Q[a]\E"#, "[a]", "a"), ("(?iu)é", "É", "e"),
        (#"\p{IsLatin}"#, "é", "1"), ("a*+b", "aab", "aa"),
    ])
    func `a pattern matches the whole text as in Java`(
        pattern: String, match: String, mismatch: String
    ) throws {
        #expect(try CapturingPattern(pattern).matches(match))
        #expect(try !CapturingPattern(pattern).matches(mismatch))
    }

    @Test func `replacement follows Java's replaceAll and replaceFirst`() throws {
        #expect(try replace("(?<first>a)(b)?", "${first}$2$3.", in: "aab") == "a$3.ab$3.")
        #expect(try replace("a", "x", in: "aa", all: false) == "xa")
        #expect(try replace(".*", "x", in: "ab") == "xx")
        #expect(try replace("", "-", in: "aé") == "-a-é-")
    }

    @Test(arguments: ["(", "[a", "(?U)a", #"\p{javaLowerCase}"#, "(?<=a+)b"])
    func `a malformed or unsupported pattern is rejected`(pattern: String) {
        #expect(throws: PatternError.self) { try CapturingPattern(pattern) }
    }

    @Test func `exponential backtracking and overlong texts exceed the match limit`() throws {
        let pattern = try CapturingPattern("(a|aa)+")
        for text in [String(repeating: "a", count: 60) + "!", String(repeating: "a", count: 5_000)]
        {
            #expect(throws: PatternError.matchLimitExceeded) { try pattern.matches(text) }
        }
    }
}
