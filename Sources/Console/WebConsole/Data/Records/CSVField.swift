/// The quoting of untrusted text in a CSV file (RFC 4180).
enum CSVField {
    /// Returns `text` as a quoted field, with `'` before everything that a spreadsheet could evaluate as a formula.
    ///
    /// A spreadsheet that expects semicolons or tabs as separators ignores the quotes of a later field. A cell can then
    /// also start after such a separator or after a line break.
    static func quoted(_ text: String) -> String {
        var field = "\"".unicodeScalars
        var mayStartCell = true
        for scalar in text.unicodeScalars {
            switch scalar {
            case ";", "\t", "\r", "\n": mayStartCell = true
            case " ": break
            case "\"": field.append(scalar)
            case "=", "+", "-", "@", "\u{FF1D}", "\u{FF0B}", "\u{FF0D}", "\u{FF20}":
                // The last four characters are the full-width forms, which spreadsheets accept in East Asian locales.
                if mayStartCell { field.append("'") }
                mayStartCell = false
            default: mayStartCell = false
            }
            field.append(scalar)
        }
        field.append("\"")
        return String(field)
    }
}
