/// A byte string to search for. A search takes time linear in the size of the data (Knuth, Morris and Pratt, 1977).
struct BytePattern: Sendable {
    private let bytes: [UInt8]
    /// For each prefix of the pattern, the length of its longest proper prefix that is also its suffix.
    private var borders: [Int]

    init(_ text: String) {
        bytes = Array(text.utf8)
        borders = Array(repeating: 0, count: bytes.count)
        for index in bytes.indices.dropFirst() {
            borders[index] = matchedPrefixLength(borders[index - 1], by: bytes[index])
        }
    }

    func occurs(in data: [UInt8]) -> Bool {
        var (matched, index) = (0, 0)
        while matched < bytes.count, index < data.count {
            matched = matchedPrefixLength(matched, by: data[index])
            index += 1
        }
        return matched == bytes.count
    }

    /// Returns the length of the pattern prefix that matches after `byte` has been read.
    private func matchedPrefixLength(_ matched: Int, by byte: UInt8) -> Int {
        var length = matched
        while length > 0, bytes[length] != byte { length = borders[length - 1] }
        return bytes[length] == byte ? length + 1 : 0
    }
}
