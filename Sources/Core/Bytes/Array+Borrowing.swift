extension Array {
    /// Calls `body` with each element in place.
    ///
    /// A `for` loop or a subscript copies each element of a large struct type, which retains and releases every array
    /// and string in the element. For the partitions of a response, these copies cost as much as the encoding.
    @inlinable
    public func forEachBorrowed<Failure: Error>(
        _ body: (borrowing Element) throws(Failure) -> Void
    ) throws(Failure) {
        try span.forEachBorrowed(body)
    }
}

// The compiler cannot insert a copy in this extension, because the elements may be noncopyable.
extension Span where Element: ~Copyable {
    @inlinable
    func forEachBorrowed<Failure: Error>(
        _ body: (borrowing Element) throws(Failure) -> Void
    ) throws(Failure) {
        for index in indices { try body(self[index]) }
    }
}
