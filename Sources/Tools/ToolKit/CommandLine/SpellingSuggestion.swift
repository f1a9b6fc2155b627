internal import TextFormats

/// Spelling suggestions for a mistyped flag, subcommand or tool name.
package enum SpellingSuggestion {
    /// The maximum number of names in one spelling suggestion.
    private static let namesMax = 5

    /// Returns "Did you mean …?" on a new line, or an empty string if no candidate is similar to `word`.
    ///
    /// - Parameter prefix: Text to print before each name, such as the dashes of a flag.
    package static func line(for word: String, among candidates: [String], prefix: String = "")
        -> String
    {
        let names = similar(to: word, among: candidates).map { prefix + $0 }
        return names.isEmpty ? "" : "\nDid you mean \(alternatives(names))?"
    }

    /// Joins names as "a, b or c".
    static func alternatives(_ names: [String]) -> String {
        guard let last = names.last, names.count > 1 else { return names.joined() }
        return names.dropLast().joined(separator: ", ") + " or " + last
    }

    /// Returns the candidates that are spelled like `word`, ignoring case. These are the candidates with the smallest
    /// edit distance, and those that start with `word`. If no edit distance is small enough, candidates that contain
    /// `word` or are a prefix of it are used instead.
    static func similar(to word: String, among candidates: [String]) -> [String] {
        let word = word.lowercased()
        guard word.count > 1 else { return [] }
        let limit = max(1, word.count / 3)
        let distances = candidates.map {
            EditDistance.optimalStringAlignment.between(word, $0.lowercased(), limit: limit)
        }
        let smallest = distances.compactMap { $0 }.min() ?? limit
        var names = zip(candidates, distances).filter { $0.1 == smallest }.map { $0.0 }
        if names.isEmpty, word.count > 2 {
            names = candidates.filter {
                $0.lowercased().contains(word) || ($0.count > 3 && word.hasPrefix($0.lowercased()))
            }
        }
        names += candidates.filter { $0.lowercased().hasPrefix(word) && !names.contains($0) }
        return Array(names.prefix(namesMax))
    }
}
