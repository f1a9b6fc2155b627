internal import CSQL
internal import Model
internal import Platform

/// The COPY sub-protocol, which carries the rows of `COPY … TO STDOUT` and the replication stream. Begin either
/// operation with `start` or `startScript`.
extension PostgresConnection {
    /// The outcome of an attempt to read a row or a replication message.
    public enum CopyStatus: Sendable {
        case message
        /// No complete message arrived in time.
        case pending
        /// The statement has completed, and the connection is ready for the next statement.
        case ended
    }

    /// Waits at most `limit` for the next message, and replaces the contents of `message` with that message.
    public func readCopyData(into message: inout [UInt8], waiting limit: Duration) throws(SQLError)
        -> CopyStatus
    {
        var deadline: Instant?
        while true {
            var bytes: UnsafeMutablePointer<CChar>? = nil
            let count = unsafe pq.pointee.PQgetCopyData(handle, &bytes, 1)
            if count > 0 {
                // SAFETY: libpq allocated `count` bytes, which the caller must free.
                message.removeAll(keepingCapacity: true)
                unsafe message.append(
                    contentsOf: UnsafeRawBufferPointer(start: bytes, count: Int(count)))
                unsafe pq.pointee.PQfreemem(bytes)
                return .message
            }
            guard count != -2 else { throw connectionFailure() }
            guard count != -1 else {
                try discardResults()
                return .ended
            }
            let now = SystemClock.monotonic()
            if let deadline, now >= deadline { return .pending }
            let end = deadline ?? now + limit
            deadline = end
            if limit > .zero { _ = try wait(readable: true, writable: false, until: end) }
            try consumeInput()
        }
    }

    func writeCopyData(_ message: [UInt8]) throws(SQLError) {
        let status = unsafe message.withUnsafeBytes {
            unsafe pq.pointee.PQputCopyData(
                handle, $0.baseAddress?.assumingMemoryBound(to: CChar.self),
                Int32(clamping: $0.count))
        }
        guard status == 1 else { throw connectionFailure() }
        try flush()
    }
}
