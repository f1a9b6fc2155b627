/// The differences between two texts, line by line.
enum LineDiff {
    /// The maximum number of lines to compare, because the comparison is quadratic in the worst case. A larger change
    /// is shown as a replacement of all changed lines.
    private static let comparedLinesMax = 3_000

    /// Returns all lines of both texts, each marked as common (a space), removed (`-`) or added (`+`).
    static func lines(from old: String, to new: String) -> [(operation: String, text: String)] {
        func splitIntoLines(_ text: String) -> [String] {
            text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).map(
                String.init)
        }
        let (old, new) = (splitIntoLines(old), splitIntoLines(new))
        let head = zip(old, new).prefix { $0 == $1 }.count
        let tail = zip(old[head...].reversed(), new[head...].reversed()).prefix { $0 == $1 }.count
        let (before, after) = (old[head..<old.count - tail], new[head..<new.count - tail])
        var (removed, added) = (Set(before.indices), Set(after.indices))
        if before.count + after.count <= comparedLinesMax {
            (removed, added) = ([], [])
            for change in after.difference(from: before) {
                switch change {
                case .remove(let offset, _, _): removed.insert(head + offset)
                case .insert(let offset, _, _): added.insert(head + offset)
                }
            }
        }
        var lines: [(operation: String, text: String)] = []
        var (oldIndex, newIndex) = (0, 0)
        while oldIndex < old.count || newIndex < new.count {
            if removed.contains(oldIndex) {
                lines.append(("-", old[oldIndex]))
                oldIndex += 1
            } else {
                let isAdded = added.contains(newIndex)
                lines.append((isAdded ? "+" : " ", new[newIndex]))
                (oldIndex, newIndex) = (oldIndex + (isAdded ? 0 : 1), newIndex + 1)
            }
        }
        return lines
    }
}
