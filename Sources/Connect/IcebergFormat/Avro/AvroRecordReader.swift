internal import Parquet
internal import SchemaFormats

/// A cursor over the records of an Avro container file. It decodes only the values that the caller requests.
///
/// Each method that takes a layout consumes exactly one value of that layout, and returns nil for null.
struct AvroRecordReader: Sendable {
    /// The maximum length of an array, which has one element for each column or for each row group.
    static let elementsMax = 100_000
    private static let wrongType = PayloadError("A field has another type than Iceberg specifies.")

    private var container: AvroContainerReader
    private let root: AvroLayout
    private var input = AvroBinaryInput([])
    private var recordsLeftInBlock = 0

    init(_ bytes: [UInt8]) throws(PayloadError) {
        container = try AvroContainerReader(bytes)
        root = try AvroLayout(container.schema)
    }

    /// Starts the next record and returns its fields, or returns nil at the end of the file.
    mutating func nextRecord() throws(PayloadError) -> [AvroLayout.Field]? {
        while recordsLeftInBlock == 0 {
            guard input.remaining == 0 else {
                throw PayloadError("A block has bytes after its last record.")
            }
            guard let block = try container.nextBlock() else { return nil }
            (recordsLeftInBlock, input) = (block.count, AvroBinaryInput(block.bytes[...]))
        }
        recordsLeftInBlock -= 1
        return try fields(root)
    }

    /// Starts a record. The caller must consume each of the returned fields in order.
    mutating func fields(_ layout: AvroLayout) throws(PayloadError) -> [AvroLayout.Field] {
        guard case .record(let fields) = try branch(layout) else { throw Self.wrongType }
        return fields
    }

    /// Reads an array. `element` must consume one value of the layout that it receives.
    mutating func array<Element>(
        _ layout: AvroLayout, element: (inout Self, AvroLayout) throws(PayloadError) -> Element?
    ) throws(PayloadError) -> [Element]? {
        let layout = try branch(layout)
        if case .null = layout { return nil }
        guard case .array(let items) = layout else { throw Self.wrongType }
        var (elements, allowed) = ([Element](), Self.elementsMax)
        while case let count = try input.readBlockCount(), count > 0 {
            guard count <= allowed else {
                throw PayloadError("An array has more than \(Self.elementsMax) elements.")
            }
            allowed -= count
            for _ in 0..<count {
                if let value = try element(&self, items) { elements.append(value) }
            }
        }
        return elements
    }

    mutating func primitive(_ layout: AvroLayout) throws(PayloadError) -> ParquetValue {
        switch try branch(layout) {
        case .null: return .null
        case .boolean: return .boolean(try input.readByte() != 0)
        case .int:
            guard let number = Int32(exactly: try input.readLong()) else { throw Self.wrongType }
            return .int32(number)
        case .long: return .int64(try input.readLong())
        case .float: return .float(Float(bitPattern: UInt32(try input.readLittleEndian(count: 4))))
        case .double: return .double(Double(bitPattern: try input.readLittleEndian(count: 8)))
        case .bytes: return .bytes(Array(try input.readLengthPrefixed()))
        case .fixed(let size): return .bytes(Array(try input.readBytes(size)))
        case .string:
            guard let text = String(validating: try input.readLengthPrefixed(), as: UTF8.self)
            else { throw PayloadError("A string is not valid UTF-8.") }
            return .string(text)
        case .union, .array, .map, .record: throw Self.wrongType
        }
    }

    mutating func long(_ layout: AvroLayout) throws(PayloadError) -> Int64? {
        try scalar(layout, convert: \.asLong)
    }

    mutating func int(_ layout: AvroLayout) throws(PayloadError) -> Int? {
        try scalar(layout) { if case .int32(let number) = $0 { Int(number) } else { nil } }
    }

    /// Reads a count, a size, an offset or a sequence number.
    mutating func count(_ layout: AvroLayout) throws(PayloadError) -> Int64? {
        guard let number = try long(layout) else { return nil }
        guard Int64.counts.contains(number) else {
            throw PayloadError("The count, size or sequence number \(number) is out of range.")
        }
        return number
    }

    mutating func boolean(_ layout: AvroLayout) throws(PayloadError) -> Bool? {
        try scalar(layout) { if case .boolean(let flag) = $0 { flag } else { nil } }
    }

    mutating func bytes(_ layout: AvroLayout) throws(PayloadError) -> [UInt8]? {
        try scalar(layout, convert: \.asBytes)
    }

    mutating func string(_ layout: AvroLayout) throws(PayloadError) -> String? {
        try scalar(layout) { if case .string(let text) = $0 { text } else { nil } }
    }

    /// Reads an int that is the raw value of an enum.
    mutating func code<Code: RawRepresentable<Int>>(_ layout: AvroLayout) throws(PayloadError)
        -> Code
    {
        guard let code = try int(layout).flatMap(Code.init(rawValue:)) else {
            throw PayloadError("A status or a content type is unknown.")
        }
        return code
    }

    /// Consumes a value without allocating memory.
    mutating func skip(_ layout: AvroLayout) throws(PayloadError) {
        switch layout {
        case .null: break
        case .boolean: _ = try input.readByte()
        case .int, .long: _ = try input.readLong()
        case .float: _ = try input.readBytes(4)
        case .double: _ = try input.readBytes(8)
        case .bytes, .string: _ = try input.readLengthPrefixed()
        case .fixed(let size): _ = try input.readBytes(size)
        case .union: try skip(branch(layout))
        case .record(let fields): for field in fields { try skip(field.layout) }
        case .array(let items):
            while case let count = try input.readBlockCount(), count > 0 {
                for _ in 0..<count { try skip(items) }
            }
        case .map(let values):
            while case let count = try input.readBlockCount(), count > 0 {
                for _ in 0..<count {
                    try skip(.string)
                    try skip(values)
                }
            }
        }
    }

    private mutating func scalar<Value>(_ layout: AvroLayout, convert: (ParquetValue) -> Value?)
        throws(PayloadError) -> Value?
    {
        let value = try primitive(layout)
        if case .null = value { return nil }
        guard let converted = convert(value) else { throw Self.wrongType }
        return converted
    }

    /// Returns the branch of a union that the next value has, or any other layout unchanged.
    private mutating func branch(_ layout: AvroLayout) throws(PayloadError) -> AvroLayout {
        guard case .union(let branches) = layout else { return layout }
        let index = try input.readLong()
        guard index >= 0, index < branches.count else {
            throw PayloadError("The index \(index) is out of range for the union.")
        }
        return branches[Int(index)]
    }
}

extension [AvroLayout.Field] {
    /// Throws unless the record has a field for each of the IDs.
    func require(_ ids: [Int]) throws(PayloadError) {
        for id in ids where !contains(where: { $0.id == id }) {
            throw PayloadError(missingField: id)
        }
    }
}

extension Optional {
    /// Returns the value of a field that must not be null.
    func required(_ field: AvroLayout.Field) throws(PayloadError) -> Wrapped {
        guard let self else { throw PayloadError(missingField: field.id ?? 0) }
        return self
    }
}

extension PayloadError {
    init(missingField id: Int) { self.init("The required field with the ID \(id) is missing.") }
}

extension ParquetValue {
    var asLong: Int64? {
        if case .int32(let number) = self { return Int64(number) }
        return if case .int64(let number) = self { number } else { nil }
    }

    var asBytes: [UInt8]? { if case .bytes(let bytes) = self { bytes } else { nil } }
}
