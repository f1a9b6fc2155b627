internal import Glibc

/// A uniquely owned file descriptor that is closed when the value is destroyed.
public struct OwnedDescriptor: ~Copyable, Sendable {
    /// The descriptor number. It is valid only while this value exists.
    public let raw: Int32

    /// Takes ownership of an open descriptor.
    public init(adopting raw: Int32) {
        precondition(raw >= 0, "the file descriptor must not be negative")
        self.raw = raw
        FileDescriptorCounter.recordOpened()
    }

    /// Takes ownership of the descriptor that a `CPlatform` call returned, or throws that call's error.
    public init(opening result: Int32) throws(Errno) {
        self.init(adopting: try Errno.check(result))
    }

    /// Closes the descriptor and throws if that fails. The descriptor number is released in either case.
    public consuming func close() throws(Errno) {
        let raw = self.raw
        discard self  // Otherwise deinit would close a number that the kernel may have reused.
        guard FileDescriptorCounter.close(raw) == 0 else { throw Errno(errno) }
    }

    deinit { FileDescriptorCounter.close(raw) }
}
