internal import Glibc

/// A file descriptor with one owner, closed when the owner lets go.
public struct OwnedDescriptor: ~Copyable, Sendable {
    /// The number, for calls that borrow it while the owner lives.
    public let raw: Int32

    /// Takes over an open descriptor.
    public init(adopting raw: Int32) {
        precondition(raw >= 0, "an open descriptor")
        self.raw = raw
        Descriptors.noteOpened()
    }

    /// Takes over the descriptor that a wrapped call answered with, or throws its error.
    public init(opening answer: Int32) throws(Errno) {
        self.init(adopting: try Errno.check(answer))
    }

    /// Closes now and tells of a failure. The number is free in either case.
    public consuming func close() throws(Errno) {
        let raw = self.raw
        discard self  // or deinit would close a number the kernel may have given away again
        guard Descriptors.close(raw) == 0 else { throw Errno(errno) }
    }

    deinit { Descriptors.close(raw) }
}
