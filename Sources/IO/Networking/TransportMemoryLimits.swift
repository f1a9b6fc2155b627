internal import Synchronization

/// The limits on the memory that the connections of a `LinuxTransport` use for their buffers.
public struct TransportMemoryLimits: Sendable {
    /// The limits of a process that has no memory limit.
    public static let unlimited = TransportMemoryLimits(
        fileBufferBytes: .max, usesSmallSteps: false)

    /// The total size of the file data that all connections may hold in memory until their peers read it.
    let fileBufferBytes: Int
    /// The maximum number of bytes that one socket read adds to the shared read buffer.
    let readBytesMax: Int
    /// The maximum number of file bytes that a connection sends or reads in one step.
    let fileStepMax: Int

    /// - Parameter usesSmallSteps: True if connections read sockets and files in small steps, which costs more system
    ///   calls but less memory per connection.
    public init(fileBufferBytes: Int, usesSmallSteps: Bool) {
        self.fileBufferBytes = fileBufferBytes
        readBytesMax = usesSmallSteps ? 8 << 10 : SharedReadBuffer.blockSize
        fileStepMax = usesSmallSteps ? 64 << 10 : TCPConnection.fileStepMax
    }
}

/// The budget for file data that was read into memory and waits in a send queue. Safe to use from any thread.
final class FileBufferBudget: Sendable {
    /// The number of file bytes that a connection may hold while the budget is exhausted.
    static let unreservedBytesMax = 8 << 10

    /// A share of the budget. The memory returns to the budget when this object is released.
    final class Reservation: Sendable {
        private let size: Int
        private let budget: FileBufferBudget

        fileprivate init(_ size: Int, of budget: FileBufferBudget) {
            self.size = size
            self.budget = budget
        }

        deinit { budget.used.withLock { $0 -= size } }
    }

    private let limit: Int
    private let used = Mutex(0)

    init(limit: Int) { self.limit = limit }

    /// Reserves `size` bytes, or returns nil if the budget is exhausted.
    func reserve(_ size: Int) -> Reservation? {
        let isReserved = used.withLock { used in
            guard used < limit else { return false }
            used += size
            return true
        }
        return isReserved ? Reservation(size, of: self) : nil
    }
}
