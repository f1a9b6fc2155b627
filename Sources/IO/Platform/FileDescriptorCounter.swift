internal import CPlatform
internal import Glibc
public import Ports
internal import Synchronization

/// A process-wide count of open file descriptors (files and sockets). It is thread-safe.
public enum FileDescriptorCounter {
    /// The number of file descriptors in use. The initial value allows for those that are not counted individually,
    /// such as the standard streams and the paths that a flusher opens concurrently.
    private static let inUse = Atomic(16 + FlushQueue.maxConcurrentSyncs)
    /// The process's file descriptor limit as last read from the kernel.
    private static let limit = Atomic(0)

    /// How close the process is to its file descriptor limit. The limit is read from the kernel again only if
    /// descriptors appear scarce, because an operator may have raised it.
    public static var pressure: FileDescriptorPressure {
        let count = inUse.load(ordering: .relaxed)
        let known = limit.load(ordering: .relaxed)
        if known > 0, FileDescriptorPressure(inUse: count, limit: known) == .ample { return .ample }
        return pressureAtCurrentLimit
    }

    /// How close the process is to its file descriptor limit, which is read from the kernel on each access. Unlike
    /// `pressure`, this also detects a lowered limit.
    public static var pressureAtCurrentLimit: FileDescriptorPressure {
        // A negative result means that there is no limit.
        let result = Int(martlet_descriptor_limit())
        let present = result < 0 ? .max : result
        limit.store(present, ordering: .relaxed)
        return FileDescriptorPressure(inUse: inUse.load(ordering: .relaxed), limit: present)
    }

    static func recordOpened() { inUse.add(1, ordering: .relaxed) }

    fileprivate static func recordClosed() { inUse.subtract(1, ordering: .relaxed) }

    /// Closes a descriptor that was counted by `recordOpened` and returns the result of `close(2)`.
    @discardableResult
    static func close(_ raw: Int32) -> Int32 {
        inUse.subtract(1, ordering: .relaxed)
        return Glibc.close(raw)
    }
}

/// A token that counts a descriptor that a C library owns in `FileDescriptorCounter`, for as long as the token exists.
public final class CountedDescriptor: Sendable {
    public init() { FileDescriptorCounter.recordOpened() }

    deinit { FileDescriptorCounter.recordClosed() }
}
