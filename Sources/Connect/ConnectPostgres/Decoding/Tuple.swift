internal import ConnectDatabase

/// The values of one row in PostgreSQL's text format, as byte ranges within the message that contains the row.
///
/// Snapshots and the replication stream both produce tuples, so the same code converts their values.
struct Tuple {
    enum Cell {
        case null
        /// A TOAST value that an update did not change, and which the WAL therefore does not contain.
        case unchanged
        case text(Range<Int>)

        func text(in message: [UInt8]) -> String? {
            if case .text(let range) = self { message[range].string } else { nil }
        }
    }

    var cells: [Cell] = []

    /// Splits a line of `COPY` in text format, and removes its escapes in place.
    mutating func parse(copyLine line: inout [UInt8]) {
        cells.removeAll(keepingCapacity: true)
        var bytes = line.mutableSpan
        var (read, written, start) = (0, 0, 0)
        var isNull = false
        while read < bytes.count {
            var byte = bytes[read]
            read += 1
            if byte == UInt8(ascii: "\t") || byte == UInt8(ascii: "\n") {
                cells.append(isNull ? .null : .text(start..<written))
                (start, isNull) = (written, false)
                continue
            }
            if byte == UInt8(ascii: "\\"), read < bytes.count {
                isNull = bytes[read] == UInt8(ascii: "N")
                byte = Self.unescapedByte(bytes[read])
                read += 1
            }
            bytes[written] = byte
            written += 1
        }
    }

    /// Returns the byte that a backslash escape represents. `COPY TO` writes no octal or hexadecimal escapes.
    private static func unescapedByte(_ byte: UInt8) -> UInt8 {
        switch Unicode.Scalar(byte) {
        case "b": 8
        case "t": 9
        case "n": 10
        case "v": 11
        case "f": 12
        case "r": 13
        default: byte
        }
    }
}
