/// The values of one page in plain encoding, except that each boolean takes one byte. The elements of the sequence
/// are the ranges of the values in `bytes`, without their length prefixes.
struct PlainValues: Sequence, IteratorProtocol {
    let bytes: [UInt8]
    /// The size of the length that precedes each value.
    let prefixSize: Int
    private let valueSize: Int?
    private var position = 0

    init(_ bytes: [UInt8], of type: ParquetScalarType) {
        self.bytes = bytes
        valueSize =
            switch type.physicalType {
            case .boolean: 1
            case .int32, .float: 4
            case .int64, .double: 8
            case .byteArray: nil
            case .fixedLengthByteArray: type.fixedSize
            }
        prefixSize = valueSize == nil ? 4 : 0
    }

    mutating func next() -> Range<Int>? {
        guard position < bytes.count else { return nil }
        let start = position + prefixSize
        position = start + (valueSize ?? Int(bytes.span.signedInteger(in: position..<start)))
        return start..<position
    }
}

extension Span<UInt8> {
    /// Decodes a little-endian two's complement integer of 4 or 8 bytes.
    @inline(__always)
    func signedInteger(in range: Range<Int>) -> Int64 {
        func word(at start: Int) -> UInt32 {
            let bytes = extracting(start..<start + 4)
            return UInt32(bytes[0]) | UInt32(bytes[1]) << 8 | UInt32(bytes[2]) << 16
                | UInt32(bytes[3]) << 24
        }
        let high = Int64(Int32(bitPattern: word(at: range.upperBound - 4)))
        return range.count == 4 ? high : high << 32 | Int64(word(at: range.lowerBound))
    }
}
