/// A row that has been checked against a schema and split into the values and levels of its columns (Dremel paper,
/// section 4). A writer can therefore append the row without rejecting it halfway.
package struct ParquetRow: Sendable {
    /// One value or one null of a column.
    struct Entry: Hashable, Sendable {
        let column: UInt16
        /// The depth of the list in which this entry starts a new element, or 0 if the entry starts a row.
        let repetitionLevel: UInt8
        /// The number of optional and repeated fields on the column's path that are present (not null and not empty).
        let definitionLevel: UInt8
        /// The end offset of the entry's value within `values`. The value starts where the previous entry's value ends.
        let valueEnd: UInt32
    }

    /// The maximum `byteCount` of a row. A null struct takes one entry in each of its columns, so without a limit a
    /// small value could expand to billions of entries.
    package static let bytesMax = 128 << 20

    private(set) var entries: [Entry] = []
    /// The plain encoding of all values, except that byte arrays have no length and each boolean takes one byte.
    private(set) var values: [UInt8] = []

    /// The approximate size of the row, in an uncompressed file.
    package var byteCount: Int { values.count + entries.count * MemoryLayout<Entry>.stride }

    /// The memory that the row occupies as an element of an array. Unlike `byteCount`, it includes unused capacity,
    /// the headers of two allocations, and the capacity that a growing array of rows reserves.
    package var memorySize: Int {
        let allocationOverhead = 48
        return 2 * (MemoryLayout<Self>.stride + allocationOverhead) + values.capacity
            + entries.capacity * MemoryLayout<Entry>.stride
    }

    /// Creates a row from the values of the schema's top-level fields. Throws if a value does not match its field.
    package init(_ fields: [ParquetValue], schema: ParquetSchema) throws(ParquetError) {
        entries.reserveCapacity(schema.columns.count)
        values.reserveCapacity(min(Self.estimatedSize(of: fields), Self.bytesMax))
        try add(.group(fields), as: schema.root, repetitionLevel: 0)
    }

    /// Returns a capacity for `values` that suffices unless a decimal has a fixed size.
    private static func estimatedSize(of fields: [ParquetValue]) -> Int {
        var size = 0
        for field in fields {
            switch field {
            case .null: break
            case .boolean, .int32, .int64, .float, .double: size += 8
            case .bytes(let bytes): size += max(bytes.count, 8)
            case .string(let text): size += text.utf8.count
            case .group(let values), .list(let values): size += estimatedSize(of: values)
            }
        }
        return size
    }

    private mutating func add(_ value: ParquetValue, as node: SchemaNode, repetitionLevel: UInt8)
        throws(ParquetError)
    {
        let level = node.position.definitionLevel
        switch (node.kind, value) {
        case (_, .null) where node.repetition == .optional:
            try addEntries(node.columns, repetitionLevel, definitionLevel: level - 1)
        case (.scalar(let type), _):
            try appendValue(value, as: type, at: node.position)
            try addEntries(node.columns, repetitionLevel, definitionLevel: level)
        case (.group, .group(let fields)) where fields.count == node.children.count:
            for index in fields.indices {
                try add(fields[index], as: node.children[index], repetitionLevel: repetitionLevel)
            }
        case (.list, .list(let elements)), (.map, .list(let elements)):
            if elements.isEmpty {
                try addEntries(node.columns, repetitionLevel, definitionLevel: level)
            }
            let repeated = node.children[0]
            let elementNode = if case .list = node.kind { repeated.children[0] } else { repeated }
            for (index, element) in elements.enumerated() {
                try add(
                    element, as: elementNode,
                    repetitionLevel: index == 0
                        ? repetitionLevel : repeated.position.repetitionLevel)
            }
        default: throw Self.typeMismatchError(value, at: node.position)
        }
    }

    /// Adds one entry to each of `columns`. The first new entry refers to the value that was just appended, if any.
    private mutating func addEntries(
        _ columns: Range<Int>, _ repetitionLevel: UInt8, definitionLevel: UInt8
    ) throws(ParquetError) {
        guard byteCount + columns.count * MemoryLayout<Entry>.stride <= Self.bytesMax else {
            throw ParquetError("The row needs more than \(Self.bytesMax) bytes.")
        }
        for column in columns {
            entries.append(
                Entry(
                    column: UInt16(column), repetitionLevel: repetitionLevel,
                    definitionLevel: definitionLevel, valueEnd: UInt32(values.count)))
        }
    }

    private mutating func appendValue(
        _ value: ParquetValue, as type: ParquetScalarType, at position: SchemaPosition
    ) throws(ParquetError) {
        switch (type, value) {
        case (.decimal(let decimal), .bytes(let bytes))
        where !bytes.isEmpty
            && (decimal.isCompact || bytes.count == decimal.fixedSize ?? bytes.count):
            let number = UnscaledDecimal(bytes[...])
            // Readers reject a whole file, or return wrong numbers, if one value exceeds the column's precision.
            guard number.fits(precision: decimal.precision) else {
                throw ParquetError(
                    "\(position.fieldDescription) has a decimal with more than \(decimal.precision) digits."
                )
            }
            appendDecimal(number, as: decimal)
        case (.decimal, _): throw Self.typeMismatchError(value, at: position)
        case (.boolean, .boolean(let flag)): values.append(flag ? 1 : 0)
        case (_, .int32(let number)) where type.physicalType == .int32:
            values.appendLittleEndian(UInt64(UInt32(bitPattern: number)), count: 4)
        case (_, .int64(let number)) where type.physicalType == .int64:
            values.appendLittleEndian(UInt64(bitPattern: number), count: 8)
        case (.float, .float(let number)):
            values.appendLittleEndian(UInt64(number.bitPattern), count: 4)
        case (.double, .double(let number)): values.appendLittleEndian(number.bitPattern, count: 8)
        case (.string, .string(let text)), (.enumeration, .string(let text)): values += text.utf8
        case (.bytes, .bytes(let bytes)): values += bytes
        case (.fixed(let size), .bytes(let bytes)) where bytes.count == size: values += bytes
        case (.uuid, .bytes(let bytes)) where bytes.count == 16: values += bytes
        default: throw Self.typeMismatchError(value, at: position)
        }
    }

    private mutating func appendDecimal(_ number: UnscaledDecimal, as type: ParquetDecimalType) {
        guard type.isCompact, type.fixedSize == nil else {
            return number.append(to: &values, size: type.fixedSize ?? number.bytes.count)
        }
        let start = values.count
        number.append(to: &values, size: type.physicalType == .int32 ? 4 : 8)
        values[start...].reverse()
    }

    private static func typeMismatchError(_ value: ParquetValue, at position: SchemaPosition)
        -> ParquetError
    {
        ParquetError(
            value == .null
                ? "\(position.fieldDescription) is null, but is not optional."
                : "\(position.fieldDescription) has a value of the wrong type or size.")
    }
}

extension [UInt8] {
    /// Appends the lowest `count` bytes of `value`, starting with the lowest byte.
    @inline(__always)
    mutating func appendLittleEndian(_ value: UInt64, count: Int) {
        append(addingCapacity: count) { output in
            for index in 0..<count {
                output.append(UInt8(truncatingIfNeeded: value >> (8 * index)))
            }
        }
    }
}
