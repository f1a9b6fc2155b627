internal import Model

extension Array {
    /// Returns true if these topic entries of a request name each topic once, and each partition once. Nearly every
    /// request does, and a handler then skips its treatment of repeated entries, which costs more than this check.
    func hasDistinctPartitions(
        topic: (Element) -> Identifier, partitions: (Element) -> [Int32]
    ) -> Bool {
        guard count <= 1 || Set(map(topic)).count == count else { return false }
        return allSatisfy {
            let sorted = partitions($0).sorted()
            return zip(sorted, sorted.dropFirst()).allSatisfy { $0 != $1 }
        }
    }
}
