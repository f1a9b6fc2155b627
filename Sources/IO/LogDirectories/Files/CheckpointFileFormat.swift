package import Bytes

/// The text format of Kafka's checkpoint files: a version, an entry count, and one line of whitespace-separated fields
/// per entry.
///
/// The format has no checksum field, yet a flipped bit in a log start offset would hide records permanently. All
/// readers, including Kafka, ignore trailing whitespace. The last line therefore ends with a checksum: the CRC-32C of
/// all preceding bytes, encoded as 32 tabs (1) and spaces (0). A file without a checksum, as Kafka writes it, is
/// accepted unverified. Kafka ends every line with a line feed, so a file without a final line feed is truncated.
package enum CheckpointFileFormat {
    static let version = 0
    private static let checksumLength = 32
    private static let (space, tab) = (UInt8(0x20), UInt8(0x09))
    private static let (lineFeed, carriageReturn) = (UInt8(0x0A), UInt8(0x0D))

    /// Returns the fields of each entry. Throws `corruptFile` if the file is truncated, or if the checksum, the version
    /// or a count is wrong.
    package static func parse(
        _ bytes: SharedBytes, fieldCount: Int, path: String
    ) throws(LogError) -> [[Substring]] {
        // A power failure can truncate an unsynced file in the middle of its last offset, for example from 50 to 5.
        // The truncation also removes the checksum, so only the missing line feed reveals the damage.
        guard bytes.count > 0, bytes[bytes.count - 1] == lineFeed else {
            throw .corruptFile(path: path, reason: "the file does not end with a line feed")
        }
        try verifyChecksum(of: bytes, path: path)
        guard let text = bytes.utf8 else { throw .corruptFile(path: path, reason: "not UTF-8") }
        // Split on bytes. Splitting on characters is ten times slower, and startup parses one file per log.
        var lines = text.utf8.split(separator: lineFeed)[...]
        guard let first = lines.popFirst(), Int(Substring(first).trimmed) == version else {
            throw .corruptFile(path: path, reason: "the first line is not version \(version)")
        }
        guard let second = lines.popFirst(), let count = Int(Substring(second).trimmed), count >= 0
        else {
            throw .corruptFile(path: path, reason: "the second line is not an entry count")
        }
        guard lines.count == count else {
            throw .corruptFile(
                path: path, reason: "\(lines.count) entries found, but the header declares \(count)"
            )
        }
        var rows: [[Substring]] = []
        rows.reserveCapacity(count)
        for line in lines {
            let fields = line.split(whereSeparator: isBlank).map { Substring($0) }
            guard fields.count == fieldCount else {
                throw .corruptFile(path: path, reason: "a line does not have \(fieldCount) fields")
            }
            rows.append(fields)
        }
        return rows
    }

    /// Serializes the version, the count and `lines`, and appends the checksum to the last line.
    package static func render(_ lines: [String]) -> SharedBytes {
        render(count: lines.count) { index, writer in writer.utf8(lines[index]) }
    }

    /// Like `render(_:)`, but `writeLine` writes the line with the given index, without its line feed.
    static func render(count: Int, writeLine: (Int, inout ByteWriter) -> Void) -> SharedBytes {
        var writer = ByteWriter(capacity: 16 + count * 24 + checksumLength)
        writer.utf8("\(version)\n\(count)\n")
        for index in 0..<count {
            writeLine(index, &writer)
            if index == count - 1 { appendChecksum(&writer) }
            writer.int8(Int8(lineFeed))
        }
        return writer.finish()
    }

    private static func appendChecksum(_ writer: inout ByteWriter) {
        let sum = writer.crc32c(0..<writer.count)
        for bit in (0..<checksumLength).reversed() {
            writer.int8(Int8(sum >> UInt32(bit) & 1 == 1 ? tab : space))
        }
    }

    /// Returns true if the file has entries but no checksum, which means that Kafka wrote it.
    package static func isWrittenByKafka(_ bytes: SharedBytes) -> Bool {
        let text = bytes.utf8 ?? ""
        let lines = text.utf8.split(separator: lineFeed)
        guard lines.count > 2, let last = lines.last else { return false }
        return last.reversed().prefix(while: isBlank).count < checksumLength
    }

    private static func verifyChecksum(of bytes: SharedBytes, path: String) throws(LogError) {
        let end = bytes.count - 1
        var start = end
        while start > 0, isBlank(bytes[start - 1]) { start -= 1 }
        // Zero or one trailing whitespace byte is another writer's line ending, not a checksum.
        guard end - start > 1 else { return }
        let sum = bytes[start..<end].array.reduce(UInt32(0)) { $0 << 1 | ($1 == tab ? 1 : 0) }
        guard end - start == checksumLength, sum == bytes.crc32c(0..<start) else {
            throw .corruptFile(path: path, reason: "checksum mismatch")
        }
    }

    private static func isBlank(_ byte: UInt8) -> Bool {
        byte == space || byte == tab || byte == carriageReturn
    }
}

extension Substring {
    /// The substring without leading and trailing whitespace.
    var trimmed: Substring {
        var rest = self
        while let first = rest.first, first.isWhitespace { rest.removeFirst() }
        while let last = rest.last, last.isWhitespace { rest.removeLast() }
        return rest
    }
}
