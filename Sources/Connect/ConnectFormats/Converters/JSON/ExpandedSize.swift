package import ConnectAPI

/// The estimated size of a decoded record when it is written again with all field names and default values.
///
/// Field names and defaults repeat for each element of an array, and the scale of a decimal can imply many digits.
/// Without a limit on this size, a small record could exhaust the worker's memory in a later step.
package struct ExpandedSize {
    private let bytesMax: Int
    private var bytes = 0

    /// Creates a size of zero for a record of `encodedBytes` bytes. The limit is 16 MiB plus 128 times the size of the
    /// record, and at most 256 MiB.
    package init(encodedBytes: Int) { bytesMax = min((16 << 20) + 128 * encodedBytes, 256 << 20) }

    /// Adds the size of a value, counting each null as the size of its schema's default value.
    package mutating func add(_ value: Value, _ schema: Schema?) throws(ConnectError) {
        switch value.isNull ? schema?.defaultValue ?? .null : value {
        case .string(let text): try add(bytes: text.utf8.count)
        case .bytes(let bytes): try add(bytes: bytes.count)
        case .decimal(let number):
            // Count the digits that rescaling may add. Converting a decimal takes time that is quadratic in its digits.
            var digits = number.unscaledInt64 == nil ? number.unscaledBytes.count * 5 / 2 : 0
            if case .decimal(let scale) = schema?.logicalType {
                digits += min(max(Int(scale) - Int(number.scale), 0), BigDecimal.digitsMax)
            }
            try add(bytes: Int(number.scale.magnitude) + digits + digits * digits / 2_048)
        case .array(let elements):
            try add(bytes: 0)
            for element in elements { try add(element, schema?.valueSchema) }
        case .map(let entries):
            try add(bytes: 0)
            for entry in entries {
                try add(entry.key, schema?.keySchema)
                try add(entry.value, schema?.valueSchema)
            }
        case .struct(let contents):
            try add(bytes: 0)
            try add(fieldsOf: contents.schema)
            for (field, value) in zip(contents.schema.fields, contents.values)
            where !value.isNull || !field.schema.defaultValue.isNull {
                try add(value, field.schema)
            }
        case .null, .boolean, .int8, .int16, .int32, .int64, .float32, .float64, .date, .time,
            .timestamp:
            try add(bytes: 0)
        }
    }

    mutating func add(fieldsOf schema: Schema) throws(ConnectError) {
        for field in schema.fields { try add(bytes: field.name.utf8.count) }
    }

    private mutating func add(bytes count: Int) throws(ConnectError) {
        bytes += MemoryLayout<Value>.stride + count
        guard bytes > bytesMax else { return }
        throw ConnectError(
            .data, "With its field names and defaults, the record exceeds \(bytesMax) bytes.")
    }
}
