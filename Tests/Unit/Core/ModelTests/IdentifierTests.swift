import Model
import Testing

@Suite("Identifier")
struct IdentifierTests {
    /// Pairs that `String` treats as equal although their bytes differ.
    private static let equivalentPairs = [
        ("Keys", "\u{212A}eys"), ("a;b", "a\u{37E}b"), ("caf\u{E9}", "cafe\u{301}"),
        // Both strings have the same length in bytes.
        ("q\u{307}\u{323}", "q\u{323}\u{307}"),
    ]

    @Test(arguments: equivalentPairs)
    func `Unicode-equivalent names are different identifiers`(first: String, second: String) {
        #expect(first == second)
        let (a, b) = (Identifier(first), Identifier(second))
        #expect(a != b)
        #expect((a < b) != (b < a))
        #expect(Set([a, b, Identifier(first)]).count == 2)
    }

    @Test func `identifiers sort by their bytes`() {
        let sorted: [Identifier] = ["", "K", "Ka", "a", "e\u{301}", "\u{E9}", "\u{212A}"]
        #expect(sorted.reversed().sorted() == sorted)
    }

    @Test func `identifiers of any length compare like arrays of their bytes`() {
        // A `String` stores up to 15 bytes inline, and longer text on the heap.
        let prefixes = [0, 1, 13, 14, 15, 16, 100].map { String(repeating: "a", count: $0) }
        let suffixes = ["", "\0", "\0a", "a", "b", "\u{7F}", "\u{E9}", "e\u{301}"]
        let names = prefixes.flatMap { prefix in suffixes.map { Identifier(prefix + $0) } }
        for a in names {
            let mismatches = names.filter { b in
                let (left, right) = (Array(a.utf8), Array(b.utf8))
                return (a == b) != (left == right)
                    || (a < b) != left.lexicographicallyPrecedes(right)
            }
            #expect(mismatches.isEmpty, "compared with \(a.debugDescription)")
        }
    }

    @Test func `identifier prefixes are matched by bytes, not by Unicode characters`() {
        #expect(Identifier("e\u{301}x").hasPrefix("e"))
        #expect(!Identifier("\u{212A}eys").hasPrefix("Ke"))
    }

    @Test func `a principal splits at the first colon even if a combining mark follows it`() {
        let principal: Identifier = "User:\u{301}a:b"
        #expect(principal.principalType == "User")
        #expect(principal.principalName == "\u{301}a:b")
        #expect(Identifier("User").principalName.isEmpty)
    }
}
