/// A reader of the primitives of Avro's binary encoding. The reader checks every length against the remaining input.
package struct AvroBinaryInput: Sendable {
    private let bytes: ArraySlice<UInt8>
    private var index: Int

    package init(_ bytes: ArraySlice<UInt8>) {
        self.bytes = bytes
        index = bytes.startIndex
    }

    package var remaining: Int { bytes.endIndex - index }

    private static let truncated = PayloadError("The Avro data ends in the middle of a value.")

    package mutating func readByte() throws(PayloadError) -> UInt8 {
        guard index < bytes.endIndex else { throw Self.truncated }
        index += 1
        return bytes[index - 1]
    }

    package mutating func readBytes(_ count: Int) throws(PayloadError) -> ArraySlice<UInt8> {
        guard count <= remaining else { throw Self.truncated }
        index += count
        return bytes[index - count..<index]
    }

    /// Reads a zig-zag variable-length integer.
    package mutating func readLong() throws(PayloadError) -> Int64 {
        var (value, shift): (UInt64, UInt64) = (0, 0)
        while true {
            let byte = try readByte()
            guard shift < 63 || byte <= 1 else {
                throw PayloadError(
                    "A variable-length integer in the Avro data has more than 64 bits.")
            }
            value |= UInt64(byte & 0x7f) << shift
            if byte < 0x80 { return Int64(bitPattern: value >> 1 ^ (0 &- (value & 1))) }
            shift += 7
        }
    }

    package mutating func readLittleEndian(count: Int) throws(PayloadError) -> UInt64 {
        try readBytes(count).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    package mutating func readLengthPrefixed() throws(PayloadError) -> ArraySlice<UInt8> {
        let length = try readLong()
        guard length >= 0, length <= remaining else {
            throw PayloadError(
                "A value declares a length of \(length) bytes, but \(remaining) remain in the payload."
            )
        }
        return try readBytes(Int(length))
    }

    /// Reads a string. As in Java, invalid UTF-8 becomes U+FFFD.
    mutating func readString() throws(PayloadError) -> String {
        String(decoding: try readLengthPrefixed(), as: UTF8.self)
    }

    /// Reads the number of items in the next block of an array or a map. Zero ends the collection.
    package mutating func readBlockCount() throws(PayloadError) -> Int {
        let count = try readLong()
        guard count < 0 else { return Int(count) }
        // A negative count is followed by the size of the block in bytes.
        let size = try readLong()
        guard count != .min, size >= 0, size <= remaining else {
            throw PayloadError(
                "A block declares a size of \(size) bytes, but \(remaining) remain in the payload.")
        }
        return Int(-count)
    }
}

struct AvroBinaryDecoder {
    private let types: [AvroType]
    private var input: AvroBinaryInput
    private var budget: AvroValueBudget

    init(types: [AvroType], bytes: ArraySlice<UInt8>) {
        self.types = types
        input = AvroBinaryInput(bytes)
        budget = AvroValueBudget(inputBytes: bytes.count)
    }

    /// Throws if input remains, which means that the data was written with another schema.
    func checkInputIsConsumed() throws(PayloadError) {
        guard input.remaining == 0 else {
            throw PayloadError(
                "\(input.remaining) bytes follow the value. The data was not written with this schema."
            )
        }
    }

    mutating func decodeValue(of id: AvroTypeID, depth: Int = 0) throws(PayloadError) -> AvroValue {
        try budget.charge(depth: depth)
        switch types[id.index].kind {
        case .null: return .null
        case .boolean:
            let byte = try input.readByte()
            guard byte <= 1 else { throw PayloadError(expected: types[id.index]) }
            return .boolean(byte == 1)
        case .int:
            guard let value = Int32(exactly: try input.readLong()) else {
                throw PayloadError(expected: types[id.index])
            }
            return .int(value)
        case .long: return .long(try input.readLong())
        case .float: return .float(Float(bitPattern: UInt32(try input.readLittleEndian(count: 4))))
        case .double: return .double(Double(bitPattern: try input.readLittleEndian(count: 8)))
        case .bytes: return .bytes(Array(try input.readLengthPrefixed()))
        case .fixed(let size): return .bytes(Array(try input.readBytes(size)))
        case .string: return .string(try input.readString())
        case .enumeration(let symbols):
            return .enumeration(try readIndex(below: symbols.count, in: id))
        case .union(let branches):
            let branch = try readIndex(below: branches.count, in: id)
            return .union(branch, try decodeValue(of: branches[branch], depth: depth + 1))
        case .array(let items): return try decodeArray(of: items, depth: depth + 1)
        case .map(let values): return try decodeMap(of: values, depth: depth + 1)
        case .record(let fields): return try decodeRecord(fields, depth: depth + 1)
        }
    }

    private mutating func readIndex(below count: Int, in id: AvroTypeID) throws(PayloadError) -> Int
    {
        let position = try input.readLong()
        guard position >= 0, position < count else {
            throw PayloadError(
                "The index \(position) is out of range for the \(types[id.index].kind.keyword).")
        }
        return Int(position)
    }

    /// Reads the length of a block, and rejects an impossible length before any item is decoded.
    private mutating func readBlockCount() throws(PayloadError) -> Int {
        let count = try input.readBlockCount()
        guard count <= budget.remaining else {
            throw PayloadError(
                "A block declares \(count) items, which is too many for the size of the data.")
        }
        return count
    }

    private mutating func decodeArray(of items: AvroTypeID, depth: Int) throws(PayloadError)
        -> AvroValue
    {
        var elements: [AvroValue] = []
        while case let count = try readBlockCount(), count > 0 {
            for _ in 0..<count { elements.append(try decodeValue(of: items, depth: depth)) }
        }
        return .array(elements)
    }

    private mutating func decodeMap(of values: AvroTypeID, depth: Int) throws(PayloadError)
        -> AvroValue
    {
        var entries: [AvroValue.Entry] = []
        while case let count = try readBlockCount(), count > 0 {
            for _ in 0..<count {
                entries.append(
                    .init(
                        key: try input.readString(),
                        value: try decodeValue(of: values, depth: depth)))
            }
        }
        return .map(entries)
    }

    private mutating func decodeRecord(_ fields: [AvroField], depth: Int) throws(PayloadError)
        -> AvroValue
    {
        var values: [AvroValue] = []
        values.reserveCapacity(fields.count)
        for index in fields.indices {
            do {
                values.append(try decodeValue(of: fields[index].type, depth: depth))
            } catch {
                throw error.inside(fields[index].name)
            }
        }
        return .record(values)
    }
}
