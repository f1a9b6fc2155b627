/// Tables with padded columns, in the format of Kafka's tools.
package enum TextTable {
    /// Formats rows as a table. Each cell that has an entry in `widths` is padded to that width.
    package static func lines(_ rows: [[String]], widths: [Int]) -> [String] {
        rows.map { row in
            row.enumerated().map { index, cell in
                index < widths.count ? TextFormatting.padRight(cell, widths[index]) : cell
            }.joined(separator: " ")
        }
    }

    /// Returns the width of a column: the length of its longest cell, but at least `least`.
    package static func width(_ cells: [String], least: Int = 15) -> Int {
        max(least, cells.map(\.count).max() ?? 0)
    }
}
