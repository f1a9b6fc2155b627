import Testing

@testable import Patterns

@Suite("TopicPattern")
struct TopicPatternTests {
    private let names = ["orders", "orders-eu", "billing", "bill\u{e9}"]

    private func found(_ pattern: String, _ names: [String]) throws -> [String] {
        try TopicPattern.compile(pattern).matching(names)
    }

    @Test func `a topic pattern must match the entire name`() throws {
        #expect(try found("orders.*", names) == ["orders", "orders-eu"])
        #expect(try found("order", names) == [])
        #expect(try found("orders|billing", names) == ["orders", "billing"])
        #expect(try found("^bill.$", names) == ["bill\u{e9}"])
        #expect(try found("", names + [""]) == [""])
    }

    @Test(arguments: ["(", "[a", "a**", "(?=x)", "\\1", "a{1001}"])
    func `a topic pattern with invalid RE2 syntax is rejected`(text: String) {
        #expect(throws: PatternError.self) { _ = try found(text, ["x"]) }
    }

    @Test
    func `a topic pattern that exceeds the regex length, memory or complexity limit is rejected`()
        throws
    {
        let long = String(repeating: "a", count: TopicPattern.lengthMax + 1)
        #expect(throws: PatternError.tooLong(limit: TopicPattern.lengthMax)) {
            _ = try found(long, ["x"])
        }
        #expect(throws: PatternError.self) {
            _ = try found("((a{100}){100}){100}", ["x"])
        }
        let many = Array(repeating: String(repeating: "a", count: 249), count: 20_000)
        #expect(throws: PatternError.tooExpensive) {
            _ = try found("(a{0,100}){0,10}", many)
        }
        #expect(try found("a*", many).count == 20_000)
    }

    @Test func `a pattern that would cause catastrophic backtracking still finishes`() throws {
        let pattern = try TopicPattern.compile("(a*)*b")
        let isMatch = pattern.matches(String(repeating: "a", count: 200))
        #expect(!isMatch)
    }
}
