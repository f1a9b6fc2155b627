/// The type of a column in a file, with the exact conversion of its values to the type that the caller requested.
struct StoredType: Sendable {
    private enum Conversion: Equatable {
        case identity, floatToDouble, decimal
        /// A conversion to `int64`, which may change the unit.
        case scale(multiplier: Int64, divisor: Int64)
    }

    /// The part of a logical type that affects the meaning of a stored value.
    private enum Annotation: Equatable {
        case plain, unsigned
        case decimal(precision: Int, scale: Int)
        case time(unitsPerSecond: Int64)
    }

    let physical: PhysicalType
    /// The size of each stored value, or nil for byte arrays.
    let valueSize: Int?
    let requested: ParquetScalarType
    private let conversion: Conversion

    init(_ field: StoredField, as requested: ParquetScalarType) throws(ParquetError) {
        guard field.children.isEmpty,
            let physical = PhysicalType(rawValue: try field.element.count(1)),
            let conversion = Self.conversion(
                from: physical, try Self.annotation(field.element), to: requested)
        else { throw .mismatch(field) }
        let size: Int? =
            switch physical {
            case .boolean: 1
            case .int32, .float: 4
            case .int64, .double: 8
            case .byteArray: nil
            case .fixedLengthByteArray: try field.element.count(2)
            }
        guard size != 0,
            conversion == .decimal || requested.fixedSize == nil || requested.fixedSize == size
        else { throw .mismatch(field) }
        (self.physical, valueSize, self.requested, self.conversion) = (
            physical, size, requested, conversion
        )
    }

    /// Converts the stored value at the end of `bytes`, which starts at `start`. A decimal becomes minimal big-endian.
    func convert(_ bytes: inout [UInt8], from start: Int) throws(ParquetError) {
        switch conversion {
        case .identity: break
        case .floatToDouble:
            let bits = UInt32(
                truncatingIfNeeded: ColumnStatistics.decodeSignedInteger(bytes[start...]))
            bytes.removeLast(4)
            bytes.appendLittleEndian(Double(Float(bitPattern: bits)).bitPattern, count: 8)
        case .decimal:
            guard bytes.count > start else { throw .corrupt("a decimal is empty") }
            if physical == .int32 || physical == .int64 { bytes[start...].reverse() }
            let first = UnscaledDecimal(bytes[start...]).bytes.startIndex
            bytes.removeSubrange(start..<first)
        case .scale(let multiplier, let divisor):
            let stored = ColumnStatistics.decodeSignedInteger(bytes[start...])
            let (product, overflow) = stored.multipliedReportingOverflow(by: multiplier)
            guard !overflow, product.isMultiple(of: divisor) else {
                throw .unsupported("a time that the requested unit cannot represent exactly")
            }
            bytes.removeLast(bytes.count - start)
            bytes.appendLittleEndian(UInt64(bitPattern: product / divisor), count: 8)
        }
    }

    /// Returns the value that converted bytes represent.
    func value(_ bytes: [UInt8]) throws(ParquetError) -> ParquetValue {
        var integer: Int64 { bytes.span.signedInteger(in: 0..<bytes.count) }
        switch requested {
        case .boolean: return .boolean(bytes[0] != 0)
        case .int32, .date, .timeMillis: return .int32(Int32(integer))
        case .int64, .timestampMillis, .timeMicros, .timestampMicros: return .int64(integer)
        case .float: return .float(Float(bitPattern: UInt32(truncatingIfNeeded: integer)))
        case .double: return .double(Double(bitPattern: UInt64(bitPattern: integer)))
        // The copy has no unused capacity, unlike the caller's buffer.
        case .bytes, .fixed, .uuid, .decimal: return .bytes(bytes.map { $0 })
        case .string, .enumeration:
            // `String(validating:as:)` looks up type metadata in each call.
            do { return .string(String(copying: try UTF8Span(validating: bytes.span))) } catch {
                throw .corrupt("a string is not valid UTF-8")
            }
        }
    }

    private static func conversion(
        from physical: PhysicalType, _ annotation: Annotation, to requested: ParquetScalarType
    ) -> Conversion? {
        let isInteger = physical == .int32 || physical == .int64
        switch (annotation, requested) {
        case (.decimal(let precision, let scale), .decimal(let decimal)):
            let isValid = isInteger || physical == .byteArray || physical == .fixedLengthByteArray
            return isValid && scale == decimal.scale && precision <= decimal.precision
                ? .decimal : nil
        case (.decimal, _), (_, .decimal), (.unsigned, _): return nil
        case (.time(let units), .timeMicros), (.time(let units), .timestampMicros),
            (.time(let units), .timestampMillis):
            let target: Int64 = requested == .timestampMillis ? 1_000 : 1_000_000
            return isInteger
                ? .scale(multiplier: max(target / units, 1), divisor: max(units / target, 1)) : nil
        case (.plain, .int64) where physical == .int32: return .scale(multiplier: 1, divisor: 1)
        case (.plain, .double) where physical == .float: return .floatToDouble
        case (.plain, .bytes) where physical == .fixedLengthByteArray: return .identity
        default: return physical == requested.physicalType ? .identity : nil
        }
    }

    /// Reads the `LogicalType` of a `SchemaElement`, or else its `ConvertedType`.
    private static func annotation(_ element: ThriftStruct) throws(ParquetError) -> Annotation {
        if let logical = try element.child(10) {
            if let decimal = try logical.child(5) {
                return .decimal(precision: try decimal.count(2), scale: try decimal.count(1))
            }
            if let unit = try logical.child(logical.has(7) ? 7 : 8)?.child(2) {
                guard unit.has(1) || unit.has(2) || unit.has(3) else {
                    throw .unsupported("an unknown time unit")
                }
                return .time(
                    unitsPerSecond: unit.has(1) ? 1_000 : unit.has(2) ? 1_000_000 : 1_000_000_000)
            }
            if let integer = try logical.child(10), integer.bool(2) == false,
                try integer.count(1) >= 32
            {
                return .unsigned
            }
        }
        switch try element.integer(6) {
        case 5: return .decimal(precision: try element.count(8), scale: try element.integer(7) ?? 0)
        case 7, 9: return .time(unitsPerSecond: 1_000)
        case 8, 10: return .time(unitsPerSecond: 1_000_000)
        case 13, 14: return .unsigned
        default: return .plain
        }
    }
}

extension ParquetError {
    static func mismatch(_ field: StoredField) -> Self {
        Self(
            "\(field.position.fieldDescription) has a type in the Parquet file that cannot be read as "
                + "the requested type."
        )
    }
}
