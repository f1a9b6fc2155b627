package import ConnectAPI

extension Value {
    /// Converts a number as Java's `Number` methods do: integers wrap around, and floating-point numbers saturate.
    /// Returns nil if this value or `kind` is not numeric.
    package func convertedNumber(to kind: Schema.Kind) -> Value? {
        if let integer {
            return Self.makeNumericValue(
                kind, whole: integer, float: Float(integer), double: Double(integer))
        }
        if case .float32(let number) = self {
            return Value.float64(Double(number)).convertedNumber(to: kind)
        }
        if case .float64(let number) = self {
            let whole =
                kind == .int64
                ? Self.clampedInteger(number, to: Int64.self)
                : Self.clampedInteger(number, to: Int32.self)
            return Self.makeNumericValue(kind, whole: whole, float: Float(number), double: number)
        }
        guard case .decimal(let number) = self else { return nil }
        return Self.makeNumericValue(
            kind, whole: number.truncatedInt64, float: Float(number.description) ?? .nan,
            double: number.double)
    }

    private static func clampedInteger<Whole: FixedWidthInteger>(
        _ number: Double, to type: Whole.Type
    )
        -> Int64
    {
        number.isNaN
            ? 0 : Int64(Whole(exactly: number.rounded(.towardZero)) ?? (number < 0 ? .min : .max))
    }

    private static func makeNumericValue(
        _ kind: Schema.Kind, whole: @autoclosure () -> Int64, float: @autoclosure () -> Float,
        double: @autoclosure () -> Double
    ) -> Value? {
        switch kind {
        case .int8: .int8(Int8(truncatingIfNeeded: whole()))
        case .int16: .int16(Int16(truncatingIfNeeded: whole()))
        case .int32: .int32(Int32(truncatingIfNeeded: whole()))
        case .int64: .int64(whole())
        case .float32: .float32(float())
        case .float64: .float64(double())
        case .boolean, .string, .bytes, .array, .map, .struct: nil
        }
    }
}
