import StreamsCore

extension Optional {
    /// Returns the key or the value of a record, and fails the record if the key or the value is null.
    ///
    ///     lines.mapValues { try $0.requireNonNull().uppercased() }
    ///
    /// Use this method where a Java lambda would throw a `NullPointerException`. Unlike `!`, it does not end the
    /// process. The processing error handler receives an error with the topic, partition, offset and processor.
    ///
    /// - Throws: `ProcessorError` if the optional is nil.
    @inlinable
    public func requireNonNull(file: StaticString = #fileID, line: UInt = #line) throws -> Wrapped {
        guard let self else { throw unexpectedNullError(of: Wrapped.self, file: file, line: line) }
        return self
    }
}

@usableFromInline
func unexpectedNullError(of type: Any.Type, file: StaticString, line: UInt) -> any Error {
    ProcessorError(
        "The closure at \(file):\(line) requires a \(type), but the key or the value is null. Handle nil in the "
            + "closure, or filter out such records.")
}
