internal import Bytes

/// Reading of ASN.1 DER (X.690), the encoding of certificates and private keys.
extension ByteReader {
    /// Reads one element, whose length has at most three bytes.
    mutating func derElement() throws(DecodeError) -> (tag: UInt8, content: SharedBytes) {
        let (tag, first): (UInt8, UInt8) = (try integer(), try integer())
        guard first <= 0x83 else { throw .invalidValue("length") }
        let count = first < 0x80 ? Int(first) : try bytes(Int(first - 0x80)).bigEndianNumber
        return (tag, try bytes(count))
    }

    /// Reads one element that must have the given tag, and returns its content.
    mutating func derContent(tagged tag: UInt8) throws(DecodeError) -> SharedBytes {
        let element = try derElement()
        guard element.tag == tag else { throw .invalidValue("tag") }
        return element.content
    }
}

extension SharedBytes {
    /// The value of an unsigned big-endian number of at most four bytes.
    var bigEndianNumber: Int { array.reduce(0) { $0 << 8 | Int($1) } }
}
