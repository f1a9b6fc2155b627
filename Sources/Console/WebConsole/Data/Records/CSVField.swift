/// The quoting of untrusted text in a CSV file (RFC 4180).
enum CSVField {
    /// Returns `text` as a quoted CSV field. An apostrophe is inserted before any text that could start a formula.
    ///
    /// A formula can also start after a semicolon, a tab or a line break, because a spreadsheet that expects another
    /// separator may ignore the quotes and start a new cell there.
    static func quoted(_ text: String) -> String {
        var field = "\"".unicodeScalars
        var mayStartCell = true
        for scalar in text.unicodeScalars {
            switch scalar {
            case ";", "\t", "\r", "\n": mayStartCell = true
            case " ": break
            case "\"": field.append(scalar)
            case "=", "+", "-", "@", "\u{FF1D}", "\u{FF0B}", "\u{FF0D}", "\u{FF20}":
                // Spreadsheets in East Asian locales also accept the full-width forms of these four characters.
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
