/// A measure of how many single-byte edits turn one string into another, used for spelling suggestions.
public enum EditDistance: Sendable {
    /// Insertions, deletions and substitutions each count as one edit.
    case levenshtein
    /// A swap of two adjacent bytes also counts as one edit.
    case optimalStringAlignment

    /// Returns the candidate with the smallest distance to `word`, or nil if all distances exceed `limit`.
    public func nearest(to word: String, among candidates: some Sequence<String>, limit: Int)
        -> String?
    {
        candidates.compactMap { name in between(word, name, limit: limit).map { ($0, name) } }.min(
            by: <)?.1
    }

    /// Returns the distance between the UTF-8 encodings of two strings, or nil if it exceeds `limit`.
    public func between(_ first: String, _ second: String, limit: Int) -> Int? {
        guard abs(first.utf8.count - second.utf8.count) <= limit else { return nil }
        let (a, b) = (Array(first.utf8), Array(second.utf8))
        var previous = Array(0...b.count)
        var (beforePrevious, current) = (previous, previous)
        for i in a.indices {
            current[0] = i + 1
            for j in b.indices {
                let substitution = previous[j] + (a[i] == b[j] ? 0 : 1)
                current[j + 1] = min(substitution, previous[j + 1] + 1, current[j] + 1)
                if self == .optimalStringAlignment, i > 0, j > 0, a[i] == b[j - 1], a[i - 1] == b[j]
                {
                    current[j + 1] = min(current[j + 1], beforePrevious[j - 1] + 1)
                }
            }
            guard current.contains(where: { $0 <= limit }) else { return nil }
            swap(&beforePrevious, &previous)
            swap(&previous, &current)
        }
        return previous[b.count] <= limit ? previous[b.count] : nil
    }
}
