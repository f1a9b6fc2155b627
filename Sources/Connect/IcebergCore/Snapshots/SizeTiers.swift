/// The size-tiered rule by which small data files and small manifests are merged.
///
/// A merge must make each input at least `growthFactor` times larger, so the number of times that a row or an entry is
/// rewritten is logarithmic in the size of the table.
struct SizeTiers {
    static let growthFactor: Int64 = 4

    /// The size to which smaller inputs are rounded up, so that tiny inputs do not form tiers of their own.
    let floor: Int64
    /// The maximum total size of a merge.
    let totalMax: Int64
    /// The maximum number of inputs of a merge.
    let inputsMax: Int

    /// Returns how many of the first inputs to merge, which may be none. `sizes` must be in ascending order.
    func mergeCount(ofAscending sizes: some Sequence<Int64>) -> Int {
        var (total, roundedTotal, count): (Int64, Int64, Int) = (0, 0, 0)
        for (index, size) in sizes.prefix(inputsMax).enumerated() {
            guard size <= totalMax - total else { break }
            total += size
            roundedTotal += max(size, floor)
            if max(size, floor) * Self.growthFactor <= roundedTotal { count = index + 1 }
        }
        return count
    }
}
