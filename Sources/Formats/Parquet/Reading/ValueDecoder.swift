/// The values of a dictionary page.
struct DictionaryPage: Sendable {
    private let bytes: [UInt8]
    private let count: Int
    private let valueSize: Int?
    /// The offset of each length prefix and the end of the last value, if the values have different sizes.
    private var offsets: [UInt32] = [0]

    init(_ bytes: [UInt8], count: Int, valueSize: Int?) throws(ParquetError) {
        guard count <= bytes.count / (valueSize ?? 4) else { throw .truncated }
        (self.bytes, self.count, self.valueSize) = (bytes, count, valueSize)
        guard valueSize == nil else { return }
        var cursor = ByteCursor(bytes)
        for _ in 0..<count {
            let size = try cursor.unsigned(size: 4)
            offsets.append(UInt32(try cursor.skip(size).upperBound))
        }
    }

    var memorySize: Int { bytes.count + 4 * offsets.count }

    func value(at index: Int) throws(ParquetError) -> ArraySlice<UInt8> {
        guard index < count else { throw .corrupt("a dictionary index is out of range") }
        if let valueSize { return bytes[index * valueSize..<(index + 1) * valueSize] }
        return bytes[Int(offsets[index]) + 4..<Int(offsets[index + 1])]
    }
}

/// A decoder of the values of one data page, which returns one value at a time without allocating.
struct ValueDecoder: Sendable {
    private enum Encoding {
        case plain, packedBooleans, runLengthBooleans, dictionary, byteStreamSplit
        case deltaIntegers, deltaLengths, deltaPrefixes
    }

    private let encoding: Encoding
    private let valueSize: Int?
    private let dictionary: DictionaryPage?
    private var input: ByteCursor
    private var index = 0
    private var runs: HybridDecoder?
    /// The integers of `deltaIntegers`, or the lengths of the byte arrays or of their suffixes.
    private var deltas: DeltaDecoder?
    private var prefixLengths: DeltaDecoder?
    private var previous: [UInt8] = []

    /// - Parameter code: The value of the enum `Encoding` in `parquet.thrift`.
    init(_ encoded: ByteCursor, code: Int, type: StoredType, dictionary: DictionaryPage?)
        throws(ParquetError)
    {
        var input = encoded
        (valueSize, self.dictionary) = (type.valueSize, dictionary)
        switch (code, type.physical) {
        case (0, .boolean): encoding = .packedBooleans
        case (0, _): encoding = .plain
        case (2, _), (8, _):
            encoding = .dictionary
            let bitWidth = Int(try input.byte())
            runs = try HybridDecoder(input, bitWidth: bitWidth)
        case (3, .boolean):
            encoding = .runLengthBooleans
            try input.skip(4)
            runs = try HybridDecoder(input, bitWidth: 1)
        case (5, .int32), (5, .int64):
            encoding = .deltaIntegers
            deltas = try DeltaDecoder(input)
        case (6, .byteArray), (7, .byteArray), (7, .fixedLengthByteArray):
            encoding = code == 6 ? .deltaLengths : .deltaPrefixes
            if code == 7 {
                let prefixes = try DeltaDecoder(input)
                (prefixLengths, input) = (prefixes, try prefixes.end())
            }
            let lengths = try DeltaDecoder(input)
            (deltas, input) = (lengths, try lengths.end())
        case (9, .int32), (9, .int64), (9, .float), (9, .double), (9, .fixedLengthByteArray):
            encoding = .byteStreamSplit
        default:
            throw .unsupported("the encoding \(code) for a column of the type \(type.physical)")
        }
        self.input = input
    }

    /// Appends the next value to `output`, encoded as in `ParquetRow.values`.
    mutating func appendNext(to output: inout [UInt8]) throws(ParquetError) {
        switch encoding {
        case .plain:
            let size = if let valueSize { valueSize } else { try input.unsigned(size: 4) }
            let range = try input.skip(size)
            output += input.bytes[range]
        case .packedBooleans: output.append(UInt8(try input.bits(at: index, width: 1)))
        case .runLengthBooleans: output.append(try runs?.next() == 0 ? 0 : 1)
        case .dictionary:
            guard let index = try runs?.next(), let value = try dictionary?.value(at: index) else {
                throw .corrupt("a dictionary page is missing")
            }
            output += value
        case .byteStreamSplit:
            guard let valueSize, index < input.remaining / valueSize else { throw .truncated }
            let count = input.remaining / valueSize
            for stream in 0..<valueSize {
                output.append(input.bytes[input.position + stream * count + index])
            }
        case .deltaIntegers:
            guard let valueSize, let value = try deltas?.next() else { throw .truncated }
            output.appendLittleEndian(UInt64(bitPattern: value), count: valueSize)
        case .deltaLengths, .deltaPrefixes:
            let prefix = Int(Int32(truncatingIfNeeded: try prefixLengths?.next() ?? 0))
            let suffix = try input.skip(Int(Int32(truncatingIfNeeded: try deltas?.next() ?? 0)))
            guard (0...previous.count).contains(prefix),
                valueSize == nil || valueSize == prefix + suffix.count
            else { throw .corrupt("a byte array has an invalid length") }
            previous.replaceSubrange(prefix..., with: input.bytes[suffix])
            output += previous
        }
        index += 1
    }
}
