internal import SchemaFormats
internal import Serialization

#if canImport(FoundationEssentials)
internal import FoundationEssentials
#else
internal import Foundation
#endif

/// A converter between a `Datum` and a value of an Avro schema.
struct AvroMapping {
    let schema: AvroSchema

    // MARK: To Avro

    func avroValue(_ datum: Datum, as id: AvroTypeID) throws(PayloadError) -> AvroValue {
        switch (schema.kind(of: id), datum) {
        case (.union(let branches), _):
            if let (branch, inner) = branchNamedByEnumCase(datum, among: branches) {
                return .union(branch, try avroValue(inner, as: branches[branch]))
            }
            // If the union has only one non-null branch, that branch is selected even if the value does not fit it,
            // because the resulting error is more precise.
            let others = branches.indices.filter { !isNull(branches[$0]) }
            guard
                let branch = branches.firstIndex(where: { hasMatchingShape(datum, $0) })
                    ?? (others.count == 1 ? others[0] : nil)
            else {
                throw PayloadError("The value matches no branch of the union in the Avro schema.")
            }
            return .union(branch, try avroValue(datum, as: branches[branch]))
        case (.array(let items), .array(let elements)):
            return .array(
                try elements.map { element throws(PayloadError) in try avroValue(element, as: items)
                })
        case (.array, .bytes(let bytes)):
            return try avroValue(.array(bytes.map { .integer(Int128($0)) }), as: id)
        case (.map(let values), .object(let members)):
            // The keys are sorted so that equal values have equal bytes, as partitioning and joins require.
            return .map(
                try members.sorted { $0.key < $1.key }.map { key, member throws(PayloadError) in
                    AvroValue.Entry(key: key, value: try avroValue(member, as: values))
                })
        case (.record(let fields), .object(let members)):
            return try recordValue(members, fields, id)
        default:
            guard let value = scalarValue(datum, as: id) else { throw mismatch(with: id) }
            return value
        }
    }

    /// Returns the error for a value that does not fit a scalar type.
    private func mismatch(with id: AvroTypeID) -> PayloadError {
        let type = schema[id]
        let problem = "The value is not a valid \(type.logicalType?.name ?? type.label)."
        guard case .decimal(let precision, let scale) = type.logicalType else {
            return PayloadError(problem)
        }
        return PayloadError(
            "\(problem) The schema allows \(precision - scale) digits before the decimal point and \(scale) after it. "
                + "Round the value, or change the schema.")
    }

    private func recordValue(_ members: [String: Datum], _ fields: [AvroField], _ id: AvroTypeID)
        throws(PayloadError) -> AvroValue
    {
        let type = schema[id]
        if let unknown = members.keys.filter({ type.position(of: $0) == nil }).min() {
            throw PayloadError("The record \(type.label) has no such field in its Avro schema.")
                .inside(unknown)
        }
        var values: [AvroValue] = []
        for field in fields {
            do throws(PayloadError) {
                // A synthesized `Encodable` conformance omits a property that is nil.
                if let datum = members[field.name] ?? (isNullable(field.type) ? .null : nil) {
                    values.append(try avroValue(datum, as: field.type))
                } else if let defaultValue = field.defaultValue {
                    values.append(defaultValue)
                } else {
                    throw PayloadError("The value is missing, and the field has no default.")
                }
            } catch {
                throw error.inside(field.name)
            }
        }
        return .record(values)
    }

    private func scalarValue(_ datum: Datum, as id: AvroTypeID) -> AvroValue? {
        switch (schema.kind(of: id), datum) {
        case (.null, .null): .null
        case (.boolean, .bool(let flag)): .boolean(flag)
        case (.int, .date(let date)), (.long, .date(let date)): dateValue(date, as: id)
        case (.int, _): datum.integer(as: Int32.self).map { .int($0) }
        case (.long, _): datum.integer(as: Int64.self).map { .long($0) }
        case (.float, _): datum.double.map { .float(Float($0)) }
        case (.double, _): datum.double.map { .double($0) }
        case (.string, _): datum.text.map { .string($0) }
        case (.enumeration, .string(let symbol)):
            schema[id].position(of: symbol).map { .enumeration($0) }
        case (.bytes, .string), (.bytes, .decimal): decimalValue(datum, as: id, size: nil)
        case (.fixed(let size), .string), (.fixed(let size), .decimal):
            decimalValue(datum, as: id, size: size)
        case (.bytes, _): datum.bytes.map { .bytes($0) }
        case (.fixed(let size), _): datum.bytes.flatMap { $0.count == size ? .bytes($0) : nil }
        default: nil
        }
    }

    /// Returns nil for a number without a logical type, because the number's unit and epoch are unknown.
    private func dateValue(_ date: Date, as id: AvroTypeID) -> AvroValue? {
        switch schema[id].logicalType {
        case .date: date.daysSince1970.map { .int($0) }
        case .timestamp(let unit), .localTimestamp(let unit):
            unit.count(since1970: date).map { .long($0) }
        case .decimal, .uuid, .time, .duration, nil: nil
        }
    }

    private func decimalValue(_ datum: Datum, as id: AvroTypeID, size: Int?) -> AvroValue? {
        guard case .decimal(let precision, let scale) = schema[id].logicalType,
            let text = datum.text
        else { return nil }
        return DecimalText.unscaled(text, precision: precision, scale: scale, size: size).map {
            .bytes($0)
        }
    }

    /// Returns true if a branch of a union has the shape of `datum`. Nested values are not examined.
    private func hasMatchingShape(_ datum: Datum, _ id: AvroTypeID) -> Bool {
        switch (schema.kind(of: id), datum) {
        case (.array, .array), (.map, .object): return true
        case (.bytes, .array), (.fixed, .array), (.float, .integer), (.double, .integer):
            return false
        case (.float, .double(let number)): return number.isNaN || Double(Float(number)) == number
        case (.record(let fields), .object(let members)):
            return members.keys.allSatisfy { schema[id].position(of: $0) != nil }
                && fields.allSatisfy {
                    members[$0.name] != nil || $0.defaultValue != nil || isNullable($0.type)
                }
        default: return scalarValue(datum, as: id) != nil
        }
    }

    /// Returns the branch and the associated value if `datum` is a case of a Swift enum that names a branch.
    private func branchNamedByEnumCase(_ datum: Datum, among branches: [AvroTypeID]) -> (
        Int, Datum
    )? {
        guard case .object(let cases) = datum, cases.count == 1, let (name, payload) = cases.first,
            case .object(let values) = payload, values.count == 1, let inner = values["_0"]
        else { return nil }
        return branches.firstIndex { enumCaseNames(of: $0).contains(name) }.map { ($0, inner) }
    }

    private func enumCaseNames(of id: AvroTypeID) -> [String] {
        let type = schema[id]
        guard let name = type.name?.name else { return [type.label] }
        return [type.label, name, name.prefix(1).lowercased() + name.dropFirst()]
    }

    private func isNull(_ id: AvroTypeID) -> Bool {
        if case .null = schema.kind(of: id) { true } else { false }
    }

    private func isNullable(_ id: AvroTypeID) -> Bool {
        if case .union(let branches) = schema.kind(of: id) {
            branches.contains(where: isNull)
        } else {
            isNull(id)
        }
    }

    // MARK: From Avro

    /// Converts a value that was decoded with this schema.
    func makeDatum(_ value: AvroValue, as id: AvroTypeID) -> Datum {
        switch (schema.kind(of: id), value) {
        case (_, .null): return .null
        case (_, .boolean(let flag)): return .bool(flag)
        case (_, .int(let number)): return makeDatum(integer: Int64(number), as: id)
        case (_, .long(let number)): return makeDatum(integer: number, as: id)
        case (_, .float(let number)): return .double(Double(number))
        case (_, .double(let number)): return .double(number)
        case (_, .string(let text)): return .string(text)
        case (_, .bytes(let bytes)):
            guard case .decimal(_, let scale) = schema[id].logicalType,
                let text = DecimalText.text(unscaled: bytes, scale: scale)
            else { return .bytes(bytes) }
            return .either(text: text, other: .bytes(bytes))
        case (.enumeration(let symbols), .enumeration(let symbol)): return .string(symbols[symbol])
        case (.array(let items), .array(let elements)):
            return .array(elements.map { makeDatum($0, as: items) })
        case (.map(let values), .map(let entries)):
            return .object(
                Dictionary(entries.map { ($0.key, makeDatum($0.value, as: values)) }) { _, last in
                    last
                })
        case (.record(let fields), .record(let values)):
            return .object(
                Dictionary(
                    uniqueKeysWithValues: zip(fields, values).map {
                        ($0.name, makeDatum($1, as: $0.type))
                    }))
        case (.union(let branches), .union(let branch, let inner)):
            let contents = makeDatum(inner, as: branches[branch])
            let isOptional = branches.count == 2 && isNullable(id)
            return isOptional
                ? contents : .branch(names: enumCaseNames(of: branches[branch]), contents)
        case (_, .enumeration), (_, .array), (_, .map), (_, .record), (_, .union):
            preconditionFailure("A decoded Avro value must match the schema that decoded it.")
        }
    }

    private func makeDatum(integer number: Int64, as id: AvroTypeID) -> Datum {
        let integer = Datum.integer(Int128(number))
        switch schema[id].logicalType {
        case .date: return .dated(Date(daysSince1970: number), other: integer)
        case .timestamp(let unit), .localTimestamp(let unit):
            return .dated(Date(unixTime: number, unitsPerSecond: unit.perSecond), other: integer)
        case .decimal, .uuid, .time, .duration, nil: return integer
        }
    }
}

extension AvroLogicalType.Unit {
    fileprivate var perSecond: Int64 {
        switch self {
        case .millis: 1_000
        case .micros: 1_000_000
        case .nanos: 1_000_000_000
        }
    }

    /// Returns the number of units since the Unix epoch, or nil if the number is out of range. Nanoseconds are rounded
    /// to microseconds, because the lower digits of a `Date` are rounding errors.
    fileprivate func count(since1970 date: Date) -> Int64? {
        guard self == .nanos else { return date.unixTime(unitsPerSecond: perSecond) }
        return Self.micros.count(since1970: date).flatMap { Int64(exactly: Int128($0) * 1_000) }
    }
}
