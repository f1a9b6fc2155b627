extension Array {
    /// Returns the first index at which the monotonic predicate `isAfter` is true, or `endIndex`, by binary search.
    @inlinable public func firstIndexAfter(_ isAfter: (Element) -> Bool) -> Int {
        var low = 0
        var high = count
        while low < high {
            let middle = (low + high) / 2
            if isAfter(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
