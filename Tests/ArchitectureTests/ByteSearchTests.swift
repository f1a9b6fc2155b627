import Testing

@Suite("Byte search")
struct ByteSearchTests {
    @Test func `splitting text into lines keeps empty lines and non-ASCII characters`() {
        #expect("a\n\n→é\n".splitIntoLines() == ["a", "", "→é", ""])
        #expect("".splitIntoLines() == [""])
    }

    @Test func `a line search returns each matching line once, even if it has several matches`() {
        #expect("ab ab\n\n→\nab\nb\nx ab".indicesOfLines(containing: "ab") == [0, 3, 5])
        #expect("a\nb\n".indicesOfLines(containing: "ab").isEmpty)
    }

    @Test func `searching a Substring does not match bytes outside its bounds`() {
        #expect("abc".dropLast().containsBytes(of: "ab"))
        #expect(!"abc".dropLast().containsBytes(of: "bc"))
    }
}
