import Testing

@Suite("Byte search")
struct ByteSearchTests {
    @Test func `splitting keeps empty lines and non-ASCII text`() {
        #expect("a\n\n→é\n".splitIntoLines() == ["a", "", "→é", ""])
        #expect("".splitIntoLines() == [""])
    }

    @Test func `each line that contains the word is reported once`() {
        #expect("ab ab\n\n→\nab\nb\nx ab".indicesOfLines(containing: "ab") == [0, 3, 5])
        #expect("a\nb\n".indicesOfLines(containing: "ab").isEmpty)
    }

    @Test func `a substring search ignores the rest of the base string`() {
        #expect("abc".dropLast().containsBytes(of: "ab"))
        #expect(!"abc".dropLast().containsBytes(of: "bc"))
    }
}
