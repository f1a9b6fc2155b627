internal import ConnectAPI
internal import Model
internal import SchemaFormats
internal import TextFormats

extension GeneratorCompiler {
    /// The number of decimal digits that always fit in an `Int64`, which limits the digits of a generated decimal.
    private static let decimalDigitsMax = 18
    private static let decimalScaleMax = 100

    mutating func compileScalar(_ type: AvroType, _ annotations: inout TypeAnnotations)
        throws(InvalidValue) -> ValueGenerator
    {
        if case .decimal(let precision, let scale) = type.logicalType {
            return try Self.compileDecimal(&annotations, precision: precision, scale: scale)
        }
        switch type.kind {
        case .null: return ValueGenerator { _ in .null }
        case .boolean: return try compileBoolean(&annotations)
        case .int:
            return try compileInteger(type, &annotations, makeValue: { .int(Int32($0)) })
        case .long: return try compileInteger(type, &annotations, makeValue: AvroValue.long)
        case .float:
            return try compileFloatingPoint(
                &annotations, limit: Double(Float.greatestFiniteMagnitude),
                makeValue: { .float(Float($0)) })
        case .double:
            return try compileFloatingPoint(
                &annotations, limit: .greatestFiniteMagnitude, makeValue: AvroValue.double)
        case .string: return try compileString(&annotations, isUUID: type.logicalType == .uuid)
        case .bytes:
            return Self.makeBytesGenerator(try annotations.takeLengths() ?? Self.defaultLengths)
        case .fixed(let size): return Self.makeBytesGenerator(size...size)
        case .enumeration(let symbols):
            guard !symbols.isEmpty else { throw InvalidValue("The enum has no symbol.") }
            return ValueGenerator { .enumeration($0.random.nextInt(symbols.count)) }
        case .array, .map, .union, .record:
            preconditionFailure("compileScalar requires a type that contains no other types.")
        }
    }

    private static func makeBytesGenerator(_ lengths: ClosedRange<Int>) -> ValueGenerator {
        ValueGenerator(size: 1 + lengths.upperBound) { state in
            let count = Int.random(in: lengths, using: &state.random)
            return .bytes((0..<count).map { _ in UInt8(truncatingIfNeeded: state.random.next()) })
        }
    }

    private mutating func compileBoolean(_ annotations: inout TypeAnnotations) throws(InvalidValue)
        -> ValueGenerator
    {
        if let json = annotations.take("iteration") {
            guard let start = json["start"]?.bool, json.members?.count == 1 else {
                throw InvalidValue(
                    "The annotation iteration of a Boolean must have only the member start, which is true or false."
                )
            }
            let index = allocateIterationCounter()
            return ValueGenerator {
                .boolean($0.nextPosition(ofIteration: index).isMultiple(of: 2) == start)
            }
        }
        guard let odds = annotations.take("odds").map({ $0.number?.double }) ?? 0.5,
            (0...1).contains(odds)
        else { throw InvalidValue("The annotation odds must be a number from 0 to 1.") }
        return ValueGenerator { .boolean(Double.random(in: 0..<1, using: &$0.random) < odds) }
    }

    private mutating func compileInteger(
        _ type: AvroType, _ annotations: inout TypeAnnotations,
        makeValue: @escaping (Int64) -> AvroValue
    ) throws(InvalidValue) -> ValueGenerator {
        let bits =
            switch (type.label, type.property("connect.type")?.string) {
            case ("long", _): 64
            case (_, "int8"): 8
            case (_, "int16"): 16
            default: 32
            }
        let limits = (Int64.min >> (64 - bits))...(Int64.max >> (64 - bits))
        if let json = annotations.take("iteration") {
            let sequence = try IterationSequence(json, limits: limits, convert: \.int64)
            let index = allocateIterationCounter()
            return ValueGenerator {
                makeValue(sequence.element(at: $0.nextPosition(ofIteration: index)))
            }
        }
        let range =
            try annotations.takeRange(in: limits, convert: \.int64)
            ?? Self.defaultTimeRange(of: type.logicalType) ?? limits.lowerBound..<limits.upperBound
        return ValueGenerator { makeValue(Int64.random(in: range, using: &$0.random)) }
    }

    /// Returns the default range of a date or a time. The full range of the integer would be invalid in most sinks.
    private static func defaultTimeRange(of type: AvroLogicalType?) -> Range<Int64>? {
        func unitsPerDay(_ unit: AvroLogicalType.Unit) -> Int64 {
            switch unit {
            case .millis: 86_400_000
            case .micros: 86_400_000_000
            case .nanos: 86_400_000_000_000
            }
        }
        // The days from 2020-01-01 to 2030-01-01.
        let days: Range<Int64> = 18_262..<21_915
        switch type {
        case .date: return days
        case .time(let unit): return 0..<unitsPerDay(unit)
        case .timestamp(let unit), .localTimestamp(let unit):
            return days.lowerBound * unitsPerDay(unit)..<days.upperBound * unitsPerDay(unit)
        case .decimal, .uuid, .duration, nil: return nil
        }
    }

    private mutating func compileFloatingPoint(
        _ annotations: inout TypeAnnotations, limit: Double,
        makeValue: @escaping (Double) -> AvroValue
    ) throws(InvalidValue) -> ValueGenerator {
        if let json = annotations.take("iteration") {
            let sequence = try IterationSequence(json, limits: -limit...limit, convert: \.double)
            let index = allocateIterationCounter()
            return ValueGenerator {
                makeValue(sequence.element(at: $0.nextPosition(ofIteration: index)))
            }
        }
        let range = try annotations.takeRange(in: -limit...limit, convert: \.double) ?? 0..<1
        return ValueGenerator { state in
            // Interpolate between the bounds, because the difference of the bounds could overflow a Double.
            let weight = Double.random(in: 0..<1, using: &state.random)
            return makeValue(range.lowerBound * (1 - weight) + range.upperBound * weight)
        }
    }

    private static func compileDecimal(
        _ annotations: inout TypeAnnotations, precision: Int, scale: Int
    )
        throws(InvalidValue) -> ValueGenerator
    {
        guard scale <= decimalScaleMax else {
            throw InvalidValue("The scale of a decimal must be at most \(decimalScaleMax).")
        }
        let limit = (0..<min(precision, decimalDigitsMax)).reduce(Int64(1)) { power, _ in power * 10
        }
        let range: Range<Int64>?
        do {
            range = try annotations.takeRange(in: (1 - limit)...limit) {
                BigDecimal($0.text)?.rescaled(to: Int32(scale))?.unscaledInt64
            }
        } catch {
            throw InvalidValue(
                "The annotation range needs a min that is less than its max. Both bounds must fit the decimal's "
                    + "precision and scale, and have at most \(decimalDigitsMax) digits.")
        }
        return ValueGenerator { state in
            let unscaled = Int64.random(in: range ?? (1 - limit)..<limit, using: &state.random)
            return .bytes(BigDecimal(unscaled: unscaled).unscaledBytes)
        }
    }
}
