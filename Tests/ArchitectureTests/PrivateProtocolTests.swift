import Testing

/// The schemas own the private protocol (docs/design/formats.md). These tests keep tags, keys and codecs out of the
/// other sources.
@Suite("Private protocol")
struct PrivateProtocolTests {
    /// The modules that implement the encoding of tagged fields.
    private static let owners: Set<String> = ["Wire", "WireSchema"]

    /// Returns true if a line of code handles an undecoded tagged field, or has an extension tag or an API key as a
    /// literal.
    private static func bypassesSchemas(_ code: some StringProtocol) -> Bool {
        let words = code.split { !$0.isLetter && !$0.isNumber && !"_$".contains($0) }.map {
            String($0)
        }
        let banned: Set<String> = [
            "unknownTaggedFields", "RawTaggedField", "TaggedSection", "taggedFields",
            "extensionValue",
        ]
        return words.indices.contains { index in
            let word = words[index].filter { $0 != "_" }
            let isKey = words[..<index].suffix(2) == ["ApiKey", "rawValue"] && Int(word) != nil
            return banned.contains(word) || isKey || word.count == 6 && word.hasPrefix("0x4d")
        }
    }

    @Test
    func `only the schemas define tags and API keys, and only generated code packs tagged fields`()
    {
        let hints = ["agged", "0x4d", "extensionValue", "ApiKey("]
        for file in SourceTree.shared.sources where !Self.owners.contains(file.module) {
            for (number, line) in hints.flatMap(file.lines(with:))
            where Self.bypassesSchemas(line.code) {
                Issue.record("\(file.path):\(number): Declare the field or the API in a schema.")
            }
        }
    }

    @Test(arguments: [
        ("let tag: UInt32 = 0x4d0f", true), ("request.unknownTaggedFields = []", true),
        ("ApiKey(rawValue: 20_000)", true), ("ApiKey(rawValue: entry.key)", false),
        ("ApiKey(rawValue: $0.key)", false), ("let byte = 0x4d", false),
        ("request.slowDisk = nil", false),
    ])
    func `the check recognizes literals and undecoded fields`(code: String, isReported: Bool) {
        #expect(Self.bypassesSchemas(code) == isReported)
    }
}
