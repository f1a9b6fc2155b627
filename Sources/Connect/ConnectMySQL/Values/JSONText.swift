internal import Bytes
internal import ConnectAPI
internal import ConnectDatabase
internal import SQLClient
internal import TextFormats

/// The text of a value of MySQL's type JSON. The binlog contains a binary format, and a snapshot reads text that the
/// server has formatted. This type converts both to the same text without spaces.
struct JSONText {
    /// MySQL's limit for the nesting of a document, with a margin.
    private static let depthMax = 128
    /// The maximum ratio of the text's size to the binary size. Only a malformed value with overlapping offsets can
    /// exceed this ratio.
    private static let expansionMax = 16

    private var text: [UInt8] = []
    private var bytesMax = Int.max

    var string: String { text[...].string }

    /// Converts MySQL's binary format. An empty value is the JSON literal `null`.
    init(binary: BinlogCursor) throws(UndecodableEvent) {
        var cursor = binary
        bytesMax = cursor.remaining * Self.expansionMax + 64
        guard !cursor.isAtEnd else {
            text = Array("null".utf8)
            return
        }
        text.reserveCapacity(cursor.remaining + 16)
        let type = try cursor.integer(1)
        try appendValue(ofType: type, at: cursor, depth: 0)
    }

    /// Converts the server's text.
    init(serverText: ArraySlice<UInt8>) {
        var scanner = TextScanner(serverText)
        text.reserveCapacity(serverText.count)
        while let byte = scanner.next() {
            if byte.isDigit || byte == UInt8(ascii: "-") {
                appendNumber(
                    ([byte] + scanner.take { $0.isDigit || "+-.eE".utf8.contains($0) })[...].string)
            } else if byte != UInt8(ascii: " ") {
                text.append(byte)
            }
            while byte == UInt8(ascii: "\""), let next = scanner.next() {
                text.append(next)
                if next == byte { break }
                if next == UInt8(ascii: "\\"), let escaped = scanner.next() { text.append(escaped) }
            }
        }
    }

    /// Appends a number. The server's text does not distinguish a DECIMAL from a DOUBLE, so each number with a fraction
    /// is written as Java writes a double, unless that would lose digits or the trailing zeros of a DECIMAL.
    private mutating func appendNumber(_ number: String) {
        func significantDigits(_ text: String) -> [UInt8] {
            let digits = text.utf8.prefix { $0 | 0x20 != UInt8(ascii: "e") }.filter(\.isDigit).drop
            { $0 == 48 }
            return Array(digits.reversed().drop { $0 == 48 })
        }
        let hasExponent = number.utf8.contains(where: "eE".utf8.contains)
        guard
            hasExponent
                || (number.contains(".") && (number.hasSuffix(".0") || !number.hasSuffix("0"))),
            let java = Double(number)?.javaText,
            significantDigits(java) == significantDigits(number)
        else { return text += number.utf8 }
        text += java.utf8
    }

    private mutating func appendValue(ofType type: Int, at start: BinlogCursor, depth: Int)
        throws(UndecodableEvent)
    {
        guard depth < Self.depthMax, text.count < bytesMax else { throw .malformed }
        var cursor = start
        switch type {
        case 0...3:
            try appendContainer(
                at: start, isObject: type < 2, offsetSize: type % 2 == 0 ? 2 : 4, depth: depth)
        case 4: text += ["null", "true", "false"][min(try cursor.integer(1), 2)].utf8
        case 5, 7, 9: text += String(try cursor.signedInteger(2 << ((type - 5) / 2))).utf8
        case 6, 8, 10: text.append(decimal: try cursor.littleEndian(2 << ((type - 6) / 2)))
        case 11: text += Double(bitPattern: try cursor.littleEndian(8)).javaText.utf8
        case 12: appendString(try Self.readSized(&cursor).rest)
        case 15:
            let columnType = try cursor.integer(1)
            try appendOpaque(ofType: columnType, try Self.readSized(&cursor))
        default: throw .malformed
        }
    }

    /// Appends an object or an array. The container's header has the offsets of the keys, and the type and offset of
    /// each value.
    private mutating func appendContainer(
        at start: BinlogCursor, isObject: Bool, offsetSize: Int, depth: Int
    )
        throws(UndecodableEvent)
    {
        func cursor(at offset: Int) throws(UndecodableEvent) -> BinlogCursor {
            var cursor = start
            try cursor.skip(offset)
            return cursor
        }
        var keys = start
        let (count, _) = (try keys.integer(offsetSize), try keys.skip(offsetSize))
        var values = keys
        if isObject { try values.skip(count * (offsetSize + 2)) }
        text.append(UInt8(ascii: isObject ? "{" : "["))
        for index in 0..<count {
            if index > 0 { text.append(UInt8(ascii: ",")) }
            if isObject {
                var key = try cursor(at: try keys.integer(offsetSize))
                appendString(try key.slice(try keys.integer(2)))
                text.append(UInt8(ascii: ":"))
            }
            let type = try values.integer(1)
            var entry = try values.section(offsetSize)
            // A value that is small enough is stored inline, in place of its offset.
            let isInline = (4...6).contains(type) || (offsetSize == 4 && (7...8).contains(type))
            try appendValue(
                ofType: type, at: isInline ? entry : try cursor(at: try entry.integer(offsetSize)),
                depth: depth + 1)
        }
        text.append(UInt8(ascii: isObject ? "}" : "]"))
    }

    /// Appends an opaque value, which is a value of a SQL type that has no JSON equivalent.
    private mutating func appendOpaque(ofType type: Int, _ contents: BinlogCursor)
        throws(UndecodableEvent)
    {
        var (cursor, string) = (contents, [UInt8]())
        func appendFields(_ fields: [(separator: String, value: Int64, width: Int)]) {
            for field in fields {
                string += field.separator.utf8
                string.append(decimal: field.value.magnitude, width: field.width)
            }
        }
        switch type {
        case 246:
            let (precision, scale) = (try cursor.integer(1), try cursor.integer(1))
            return appendNumber(try cursor.decimal(precision: precision, scale: scale).plainText)
        case 7, 10, 11, 12:
            let signed = try cursor.signedInteger(8)
            let packed = Int64(signed.magnitude >> 24)
            let date = CalendarValue(packed: packed, fraction: 0)
            if type != 11 {
                appendFields([("", date.year, 4), ("-", date.month, 2), ("-", date.day, 2)])
            }
            guard type != 10 else { break }
            appendFields([
                (
                    type != 11 ? " " : signed < 0 ? "-" : "",
                    packed >> 12 & (type == 11 ? 0x3FF : 31), 2
                ),
                (":", packed >> 6 & 63, 2), (":", packed & 63, 2),
                (".", Int64(signed.magnitude & 0xFF_FFFF), 6),
            ])
        case 253: string = Array(cursor.rest)
        default:
            // The server breaks its Base64 text into lines of 76 characters.
            string += "base64:type\(type):".utf8
            for (index, digit) in SharedBytes(cursor.rest).base64.utf8.enumerated() {
                string += index > 0 && index % 76 == 0 ? [UInt8(ascii: "\n"), digit] : [digit]
            }
        }
        appendString(string[...])
    }

    private mutating func appendString(_ bytes: ArraySlice<UInt8>) {
        text.append(UInt8(ascii: "\""))
        for byte in bytes {
            switch byte {
            case UInt8(ascii: "\""), UInt8(ascii: "\\"): text += [UInt8(ascii: "\\"), byte]
            case 8, 9, 10, 12, 13:
                text += [UInt8(ascii: "\\"), Array("btn fr".utf8)[Int(byte) - 8]]
            case ..<32: text += "\\u00\([byte].hexadecimal)".utf8
            default: text.append(byte)
            }
        }
        text.append(UInt8(ascii: "\""))
    }

    /// Reads a length and then that many bytes. The length has up to five bytes, with seven bits in each byte.
    private static func readSized(_ cursor: inout BinlogCursor) throws(UndecodableEvent)
        -> BinlogCursor
    {
        var size = 0
        for shift in stride(from: 0, to: 35, by: 7) {
            let byte = try cursor.integer(1)
            size |= (byte & 0x7F) << shift
            if byte < 0x80 { return try cursor.section(size) }
        }
        throw .malformed
    }
}
