/// A reader of the primitives of Avro's binary encoding. The reader checks every length against the remaining input.
struct BinaryInput {
    private let bytes: ArraySlice<UInt8>
    private var index: Int

    init(_ bytes: ArraySlice<UInt8>) {
        self.bytes = bytes
        index = bytes.startIndex
    }

    var remaining: Int { bytes.endIndex - index }

    private static let truncated = PayloadError("The data ends in the middle of a value.")

    mutating func byte() throws(PayloadError) -> UInt8 {
        guard index < bytes.endIndex else { throw Self.truncated }
        index += 1
        return bytes[index - 1]
    }

    mutating func take(_ count: Int) throws(PayloadError) -> ArraySlice<UInt8> {
        guard count <= remaining else { throw Self.truncated }
        index += count
        return bytes[index - count..<index]
    }

    /// Reads a zig-zag variable-length integer.
    mutating func long() throws(PayloadError) -> Int64 {
        var (value, shift): (UInt64, UInt64) = (0, 0)
        while true {
            let byte = try byte()
            guard shift < 63 || byte <= 1 else {
                throw PayloadError("An integer has more than 64 bits.")
            }
            value |= UInt64(byte & 0x7f) << shift
            if byte < 0x80 { return Int64(bitPattern: value >> 1 ^ (0 &- (value & 1))) }
            shift += 7
        }
    }

    mutating func littleEndian(count: Int) throws(PayloadError) -> UInt64 {
        try take(count).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    mutating func lengthPrefixed() throws(PayloadError) -> ArraySlice<UInt8> {
        let length = try long()
        guard length >= 0, length <= remaining else {
            throw PayloadError(
                "A value declares a length of \(length) bytes, but \(remaining) remain.")
        }
        return try take(Int(length))
    }

    /// Reads a string. As in Java, invalid UTF-8 becomes U+FFFD.
    mutating func string() throws(PayloadError) -> String {
        String(decoding: try lengthPrefixed(), as: UTF8.self)
    }

    /// Reads the number of items in the next block of an array or a map. Zero ends the collection.
    mutating func blockCount() throws(PayloadError) -> Int {
        let count = try long()
        guard count < 0 else { return Int(count) }
        // A negative count is followed by the size of the block in bytes.
        let size = try long()
        guard count != .min, size >= 0, size <= remaining else {
            throw PayloadError("A block declares a size of \(size) bytes, but \(remaining) remain.")
        }
        return Int(-count)
    }
}

/// The decoder of Avro's binary encoding.
struct BinaryDecoder {
    private let types: [AvroType]
    private var input: BinaryInput
    private var budget: ValueBudget

    init(types: [AvroType], bytes: ArraySlice<UInt8>) {
        self.types = types
        input = BinaryInput(bytes)
        budget = ValueBudget(inputBytes: bytes.count)
    }

    /// Throws if input remains, which means that the data was written with another schema.
    func finish() throws(PayloadError) {
        guard input.remaining == 0 else {
            throw PayloadError(
                "\(input.remaining) bytes follow the value. The data was not written with this schema."
            )
        }
    }

    mutating func value(of id: AvroTypeID, depth: Int = 0) throws(PayloadError) -> AvroValue {
        try budget.charge(depth: depth)
        switch types[id.index].kind {
        case .null: return .null
        case .boolean:
            let byte = try input.byte()
            guard byte <= 1 else { throw PayloadError(expected: types[id.index]) }
            return .boolean(byte == 1)
        case .int:
            guard let value = Int32(exactly: try input.long()) else {
                throw PayloadError(expected: types[id.index])
            }
            return .int(value)
        case .long: return .long(try input.long())
        case .float: return .float(Float(bitPattern: UInt32(try input.littleEndian(count: 4))))
        case .double: return .double(Double(bitPattern: try input.littleEndian(count: 8)))
        case .bytes: return .bytes(Array(try input.lengthPrefixed()))
        case .fixed(let size): return .bytes(Array(try input.take(size)))
        case .string: return .string(try input.string())
        case .enumeration(let symbols):
            return .enumeration(try position(below: symbols.count, in: id))
        case .union(let branches):
            let branch = try position(below: branches.count, in: id)
            return .union(branch, try value(of: branches[branch], depth: depth + 1))
        case .array(let items): return try array(of: items, depth: depth + 1)
        case .map(let values): return try map(of: values, depth: depth + 1)
        case .record(let fields): return try record(fields, depth: depth + 1)
        }
    }

    private mutating func position(below count: Int, in id: AvroTypeID) throws(PayloadError) -> Int
    {
        let position = try input.long()
        guard position >= 0, position < count else {
            throw PayloadError(
                "The index \(position) is out of range for the \(types[id.index].kind.keyword).")
        }
        return Int(position)
    }

    /// Reads the length of a block, and rejects an impossible one before any item is decoded.
    private mutating func blockCount() throws(PayloadError) -> Int {
        let count = try input.blockCount()
        guard count <= budget.remaining else {
            throw PayloadError(
                "A block declares \(count) items, which is too many for the size of the data.")
        }
        return count
    }

    private mutating func array(of items: AvroTypeID, depth: Int) throws(PayloadError) -> AvroValue
    {
        var elements: [AvroValue] = []
        while case let count = try blockCount(), count > 0 {
            for _ in 0..<count { elements.append(try value(of: items, depth: depth)) }
        }
        return .array(elements)
    }

    private mutating func map(of values: AvroTypeID, depth: Int) throws(PayloadError) -> AvroValue {
        var entries: [AvroValue.Entry] = []
        while case let count = try blockCount(), count > 0 {
            for _ in 0..<count {
                entries.append(
                    .init(key: try input.string(), value: try value(of: values, depth: depth)))
            }
        }
        return .map(entries)
    }

    private mutating func record(_ fields: [AvroField], depth: Int) throws(PayloadError)
        -> AvroValue
    {
        var values: [AvroValue] = []
        values.reserveCapacity(fields.count)
        for index in fields.indices {
            do {
                values.append(try value(of: fields[index].type, depth: depth))
            } catch {
                throw error.inside(fields[index].name)
            }
        }
        return .record(values)
    }
}
