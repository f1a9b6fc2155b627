internal import ConnectCapture
internal import SQLClient

extension ColumnDefinition {
    /// The SQL expression that returns this column's value as a plain number. `ConversionCheck` compares that number
    /// with the value in the change event. The result is nil for the types that are not checked. The session's time
    /// zone must be UTC.
    var reference: ConversionCheck.Reference? {
        let column = SQLProduct.mariaDB.quoted(name)
        // The SQL date functions return NULL for a date that does not exist. Return the text 'invalid' in that case.
        // This text never equals the value in a change event, so `ConversionCheck` reports the date as a mismatch.
        func orInvalid(_ sql: String) -> String {
            "IF(CHAR_LENGTH(\(column)) > 0, IFNULL(\(sql), 'invalid'), NULL)"
        }
        // Adding 0 removes the leading zeros of a ZEROFILL column.
        if kind == .decimal || kind == .integer(bytes: 8) && isUnsigned {
            return (.number, "\(column) + 0")
        }
        if kind == .date { return (.days, orInvalid("DATEDIFF(\(column), '1970-01-01')")) }
        if kind == .datetime || kind == .timestamp {
            return (.instant, orInvalid("TIMESTAMPDIFF(MICROSECOND, '1970-01-01', \(column))"))
        }
        guard kind == .time else { return nil }
        let seconds = "HOUR(\(column)) * 3600 + MINUTE(\(column)) * 60 + SECOND(\(column))"
        return (
            .duration, "SIGN(\(column) + 0) * ((\(seconds)) * 1000000 + MICROSECOND(\(column)))"
        )
    }
}
