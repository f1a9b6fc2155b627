internal import Bytes

/// Methods that write JSON tokens exactly as Jackson does. Unlike `JSONWriter`, they create no intermediate strings.
extension ByteWriter {
    @inline(__always) mutating func writeASCII(_ character: Unicode.Scalar) {
        integer(UInt8(truncatingIfNeeded: character.value))
    }

    mutating func writeJSONInteger(_ number: Int64) {
        if number < 0 { writeASCII("-") }
        var digits = InlineArray<20, UInt8>(repeating: 0)
        var (rest, count) = (number.magnitude, 0)
        repeat {
            digits[count] = UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: rest % 10)
            rest /= 10
            count += 1
        } while rest > 0
        while count > 0 {
            count -= 1
            integer(digits[count])
        }
    }

    mutating func writeJSONString(_ text: String) {
        writeASCII("\"")
        let bytes = text.utf8.span
        var needsEscapes = false
        for index in bytes.indices {
            let byte = bytes[index]
            if byte < 0x20 || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\")
                || byte >= 0xF0
            {
                needsEscapes = true
                break
            }
        }
        if needsEscapes { writeEscaped(bytes) } else { utf8(text) }
        writeASCII("\"")
    }

    mutating func writeJSONFloat(_ text: String, isFinite: Bool) {
        if isFinite { utf8(text) } else { writeJSONString(text) }
    }

    mutating func writeJSONBase64(_ bytes: [UInt8]) {
        writeASCII("\"")
        utf8(SharedBytes(bytes).base64)
        writeASCII("\"")
    }

    private mutating func writeEscaped(_ bytes: Span<UInt8>) {
        var index = 0
        while index < bytes.count {
            let byte = bytes[index]
            index += 1
            switch byte {
            case UInt8(ascii: "\""): utf8("\\\"")
            case UInt8(ascii: "\\"): utf8("\\\\")
            case 0x08: utf8("\\b")
            case 0x09: utf8("\\t")
            case 0x0A: utf8("\\n")
            case 0x0C: utf8("\\f")
            case 0x0D: utf8("\\r")
            case 0..<0x20: writeUnicodeEscape(UInt32(byte))
            case 0xF0...:
                // Jackson escapes a character outside the Basic Multilingual Plane as a surrogate pair.
                var scalar = UInt32(byte & 0x07)
                for next in index..<index + 3 { scalar = scalar << 6 | UInt32(bytes[next] & 0x3F) }
                index += 3
                writeUnicodeEscape(0xD800 + (scalar - 0x10000) >> 10)
                writeUnicodeEscape(0xDC00 + scalar & 0x3FF)
            default: integer(byte)
            }
        }
    }

    private mutating func writeUnicodeEscape(_ unit: UInt32) {
        utf8("\\u")
        for shift in stride(from: 12, through: 0, by: -4) {
            let digit = UInt8(unit >> shift & 0xF)
            integer(digit < 10 ? UInt8(ascii: "0") + digit : UInt8(ascii: "A") + digit - 10)
        }
    }
}
