import Patterns
import Testing

@Suite("Patterns that Kafka can compile after a rollback")
struct PortablePatternTests {
    @Test(arguments: [
        "app-.*", #"(?i)APP-\d{1,3}"#, #"(?<name>[a-z&&[^q]]+)\-(?:1|2)"#, #"\Qapp-\E\x31"#,
        #"\p{Lower}+.\p{Nd}(?<!x)"#, #"\Aa\u0070p[]-]1\z"#,
    ])
    func `a pattern with the common syntax is compiled`(_ text: String) throws {
        #expect(try PortablePattern.compile(text).matches("app-1"))
    }

    @Test(arguments: [
        "(?P<n>a)", "(?'n'a)", "(?<a_b>a)", "(?|a)", "(?#note)a", "(a)(?1)", "(?R)?", "(?J)a",
        "(*ANY)a", "a{", "a{x}", #"a\K"#, #"\N"#, #"\C"#, #"(a)\g1"#, #"a\E"#, #"\xg"#, #"[\b]"#,
        #"\p{Greek}"#, #"\p{^L}"#, #"\o{1}"#,
    ])
    func `a pattern that only PCRE2 accepts is rejected`(_ text: String) throws {
        _ = try CapturingPattern(text)
        #expect(throws: PatternError.self) { try PortablePattern.compile(text) }
    }
}
