internal import ConnectCapture

extension ValueDecoder {
    /// Returns the SQL expression that yields a column's value as a plain number. `ConversionCheck` compares that
    /// number with the value in the change event. The result is nil for the types that are not checked. The expression
    /// yields NULL for NaN and for infinite values.
    func reference(ofColumn column: String) -> ConversionCheck.Reference? {
        func days(_ date: String) -> String { "(\(date)::date - DATE '1970-01-01')" }
        func microseconds(_ time: String) -> String {
            "round(extract(epoch FROM \(time)::time) * 1000000)::bigint"
        }
        func instant(_ time: String) -> String {
            "\(days(time))::numeric * 86400000000 + \(microseconds(time))"
        }
        func ifFinite(_ sql: String) -> String { "CASE WHEN isfinite(\(column)) THEN \(sql) END" }
        let inUTC = "(\(column) AT TIME ZONE 'UTC')"
        switch self {
        // These cases handle `numeric` columns. The pattern `[NI]` excludes NaN and Infinity.
        case .decimal, .variableScaleDecimal, .decimalText, .float64:
            return (.number, "CASE WHEN \(column)::text !~ '[NI]' THEN \(column) END")
        case .ordinary(let decoder): return decoder.reference(ofColumn: column)
        case .money: return (.number, "\(column)::numeric")
        case .date: return (.days, ifFinite(days(column)))
        case .time: return (.duration, microseconds(column))
        case .zonedTime: return (.duration, microseconds(inUTC))
        case .timestamp: return (.instant, ifFinite(instant(column)))
        case .zonedTimestamp: return (.instant, ifFinite(instant(inUTC)))
        case .interval(asText: false):
            // Convert the interval to microseconds in the same way as change events do, with 365.25 / 12 days per
            // month.
            let units: KeyValuePairs = [
                "year": "31557600e6", "month": "2629800e6", "day": "86400e6", "hour": "3600e6",
                "minute": "60e6", "microseconds": "1",
            ]
            let terms = units.map { "extract(\($0) FROM \(column))::numeric * \($1)" }
            return (.duration, ifFinite(terms.joined(separator: " + ")))
        case .boolean, .int16, .int32, .int64, .float32, .string, .bytea, .unknown,
            .timeWithOffset, .interval, .bits, .point, .hstore, .extended, .array:
            return nil
        }
    }
}
