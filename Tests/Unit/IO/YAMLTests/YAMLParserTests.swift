import Testing
import YAML

struct YAMLParserTests {
    private func parse(_ text: String) throws -> [YAMLNode] {
        try YAMLParser.documents(in: Array(text.utf8))
    }

    private func expectError(in bytes: [UInt8], line: Int, containing words: String) {
        let error = #expect(throws: YAMLError.self) { try YAMLParser.documents(in: bytes) }
        guard case .invalid(let actualLine, let message) = error else { return }
        #expect(actualLine == line)
        #expect(message.contains(words))
        #expect(!message.contains("hunter2"))
    }

    private func entries(_ node: YAMLNode?) -> [YAMLNode.Entry] {
        if case .mapping(let entries) = node?.value { entries } else { [] }
    }

    @Test func `each document and each key has its line, also after a byte order mark`() throws {
        let documents = try parse("\u{FEFF}a: 1\nb: '2'\n---\n# comment\nc: ~\n")
        #expect(documents.map(\.line) == [1, 5])
        #expect(documents.flatMap(entries).map(\.line) == [1, 2, 5])
        let expected: [YAMLNode.Value] = [
            .scalar("1", isPlain: true), .scalar("2", isPlain: false), .null,
        ]
        #expect(documents.flatMap(entries).map(\.node.value) == expected)
    }

    @Test func `a key of a mapping overrides a merged key`() throws {
        let root = try parse("a: &base {x: old, y: kept}\nb: {<<: *base, x: new}").first
        let merged = entries(entries(root).last?.node)
        #expect(merged.map(\.key) == ["x", "y"])
        #expect(merged.first?.node.value == .scalar("new", isPlain: true))
    }

    @Test(arguments: [
        ("a: 1\nb: 2\na: 3", 3, "duplicate of the key on line 1"),
        ("a: 1\nb: *hunter2", 2, "no anchor"),
        ("a: &loop\n  - *loop", 2, "no anchor"),
        ("a: 1\nb: !hunter2 x", 2, "Tags"),
        ("a: 1\nb: {{ hunter2 }}", 2, "template"),
        ("a: 1\n<<: hunter2", 2, "merge key"),
        ("a: 1\nb: hunter2: x", 2, "not valid YAML"),
    ])
    func `an error has its line and no value of the input`(text: String, line: Int, words: String) {
        expectError(in: Array(text.utf8), line: line, containing: words)
    }

    @Test func `invalid UTF-8 is reported with its line`() {
        expectError(in: Array("a: 1\nb: 2\nc: ".utf8) + [0xFF], line: 3, containing: "UTF-8")
    }

    @Test func `aliases that expand exponentially are rejected`() {
        var text = "k0: &k0 [x, x, x, x, x, x, x, x, x, x]\n"
        for level in 1..<30 {
            let aliases = Array(repeating: "*k\(level - 1)", count: 10).joined(separator: ", ")
            text += "k\(level): &k\(level) [\(aliases)]\n"
        }
        expectError(in: Array(text.utf8), line: 7, containing: "too many values")
    }

    @Test func `deep nesting is rejected, also if aliases create it`() {
        let brackets = "a: 1\nb: " + String(repeating: "[", count: 100_000)
        expectError(in: Array(brackets.utf8), line: 2, containing: "nesting")
        let chain = (1..<100).map { "k\($0): &k\($0) [*k\($0 - 1), x]\n" }.joined()
        expectError(
            in: Array("k0: &k0 x\n\(chain)".utf8), line: YAMLParser.depthMax + 1,
            containing: "nesting")
    }

    @Test func `a huge file and a flood of tag directives are rejected before parsing`() {
        let huge = [UInt8](repeating: 0x20, count: YAMLParser.fileBytesMax + 1)
        expectError(in: huge, line: 1, containing: "larger than 16 MiB")
        let directives = (0..<100).map { "%TAG !t\($0)! x\n" }.joined()
        expectError(in: Array(directives.utf8), line: 65, containing: "%TAG")
    }

    @Test(arguments: [
        "orders", "", "*", "null", "No", "012", "a: b # c", "\"\\\n\u{0}", "é😀\u{85}",
    ])
    func `a quoted text is parsed as the same text`(text: String) throws {
        let quoted = YAMLNode.scalar(quoting: text)
        let node = entries(try parse("key: \(quoted)").first).first?.node
        #expect(node?.value == .scalar(text, isPlain: text == "orders"))
    }
}
