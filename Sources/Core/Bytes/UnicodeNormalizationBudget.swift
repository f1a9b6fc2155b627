/// Bounds the time that `String` can spend on comparing or hashing untrusted text.
///
/// `String` normalizes text that is not ASCII, and sorts each run of combining marks with an insertion sort. That is
/// quadratic in the length of the run: one comparison of 480 KB takes a minute. The budget charges one unit for each
/// scalar that is not ASCII, and one more for each combining mark that precedes it in the same run.
public struct UnicodeNormalizationBudget: Sendable {
    /// The remaining Unicode normalization budget. The initial value allows a million ordinary non-ASCII scalars, or
    /// one sequence of about 1,400 combining marks.
    private var remaining = 1 << 20

    public init() {}

    /// Deducts the Unicode normalization cost of `text` from the budget. Returns false if the budget is exceeded.
    public mutating func charge(_ text: String) -> Bool {
        // The counts are equal only for ASCII, for which both take constant time.
        guard text.utf16.count != text.utf8.count else { return true }
        var run = 0
        for scalar in text.unicodeScalars {
            guard !scalar.isASCII else {
                run = 0
                continue
            }
            run = Self.isReordered(scalar) ? run + 1 : 0
            remaining -= max(run, 1)
            guard remaining >= 0 else { return false }
        }
        return true
    }

    /// Returns true if Unicode normalization may reorder `scalar`. This includes three Tibetan vowel signs, which have
    /// combining class 0 but decompose into combining marks.
    private static func isReordered(_ scalar: Unicode.Scalar) -> Bool {
        scalar.properties.canonicalCombiningClass != .notReordered
            || scalar.value == 0x0F73 || scalar.value == 0x0F75 || scalar.value == 0x0F81
    }
}
