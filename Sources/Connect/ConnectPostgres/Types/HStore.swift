internal import ConnectAPI
internal import ConnectDatabase
internal import TextFormats

/// An `hstore`, parsed from text such as `"a"=>"1", "b"=>NULL`.
struct HStore {
    /// The entries in the iteration order of a Java `HashMap`, so that `json` is the same text as Debezium's.
    private(set) var entries: [MapEntry] = []

    init?(_ text: ArraySlice<UInt8>) {
        var scanner = TextScanner(text)
        var hashes: [UInt32] = []
        while let key = scanner.readQuotedText()?.string {
            guard scanner.skip("="), scanner.skip(">") else { return nil }
            entries.append(
                MapEntry(key, scanner.readQuotedText().map { .string($0.string) } ?? .null))
            hashes.append(key.utf16.reduce(0) { $0 &* 31 &+ UInt32($1) })
            _ = scanner.take { $0 != UInt8(ascii: "\"") }
        }
        guard scanner.isAtEnd else { return nil }
        var capacity = 16
        while entries.count > capacity / 4 * 3 { capacity *= 2 }
        let buckets = hashes.map { Int($0 ^ $0 >> 16) & (capacity - 1) }
        entries = entries.indices.sorted { (buckets[$0], $0) < (buckets[$1], $1) }.map {
            entries[$0]
        }
    }

    var json: String {
        let members = entries.map {
            JSONValue.Member(
                name: $0.key.string ?? "", value: $0.value.string.map(JSONValue.string) ?? .null)
        }
        return JSONValue.object(members).text()
    }
}
