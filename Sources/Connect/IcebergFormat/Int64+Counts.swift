extension Int64 {
    /// The accepted range of counts, sizes, sequence numbers and times. The sum of two such numbers cannot overflow.
    static let counts: Range<Int64> = 0..<1 << 62

    /// Returns the sum of two counts. Throws if the sum is outside `counts`.
    func adding(count: Int64) throws(IcebergError) -> Int64 {
        let (sum, overflow) = addingReportingOverflow(count)
        guard !overflow, count >= 0, Self.counts.contains(sum) else {
            throw IcebergError("A row count or a row ID of the table is out of range.")
        }
        return sum
    }
}
