extension [UInt8] {
    /// Appends a zig-zag variable-length integer.
    mutating func appendLong(_ value: some BinaryInteger) {
        let signed = Int64(value)
        var rest = UInt64(bitPattern: signed << 1 ^ signed >> 63)
        while rest >= 0x80 {
            append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        append(UInt8(rest))
    }

    mutating func appendLengthPrefixed(_ bytes: some Collection<UInt8>) {
        appendLong(bytes.count)
        append(contentsOf: bytes)
    }

    mutating func appendLittleEndian(_ value: UInt64, count: Int) {
        for index in 0..<count { append(UInt8(truncatingIfNeeded: value >> (8 * index))) }
    }
}

/// The encoder of Avro's binary encoding. The encoder checks each value against its type before writing the value.
struct AvroBinaryEncoder {
    let types: [AvroType]

    func write(
        _ value: AvroValue, as id: AvroTypeID, to output: inout [UInt8], depth: Int = 0
    ) throws(PayloadError) {
        guard depth <= AvroLimits.valueDepthMax else { throw .tooDeep }
        switch (types[id.index].kind, value) {
        case (.null, .null): break
        case (.boolean, .boolean(let flag)): output.append(flag ? 1 : 0)
        case (.int, .int(let number)): output.appendLong(number)
        case (.long, .long(let number)): output.appendLong(number)
        case (.float, .float(let number)):
            output.appendLittleEndian(UInt64(number.bitPattern), count: 4)
        case (.double, .double(let number)): output.appendLittleEndian(number.bitPattern, count: 8)
        case (.bytes, .bytes(let bytes)): output.appendLengthPrefixed(bytes)
        case (.fixed(let size), .bytes(let bytes)) where bytes.count == size: output += bytes
        case (.string, .string(let text)): output.appendLengthPrefixed(text.utf8)
        case (.enumeration(let symbols), .enumeration(let symbol))
        where symbols.indices.contains(symbol):
            output.appendLong(symbol)
        case (.union(let branches), .union(let branch, let inner))
        where branches.indices.contains(branch):
            output.appendLong(branch)
            try write(inner, as: branches[branch], to: &output, depth: depth + 1)
        case (.array(let items), .array(let elements)):
            if !elements.isEmpty { output.appendLong(elements.count) }
            for element in elements { try write(element, as: items, to: &output, depth: depth + 1) }
            output.append(0)
        case (.map(let values), .map(let entries)):
            if !entries.isEmpty { output.appendLong(entries.count) }
            for entry in entries {
                output.appendLengthPrefixed(entry.key.utf8)
                try write(entry.value, as: values, to: &output, depth: depth + 1)
            }
            output.append(0)
        case (.record(let fields), .record(let values)) where fields.count == values.count:
            for index in fields.indices {
                do {
                    try write(values[index], as: fields[index].type, to: &output, depth: depth + 1)
                } catch {
                    throw error.inside(fields[index].name)
                }
            }
        default: throw PayloadError(expected: types[id.index])
        }
    }
}
