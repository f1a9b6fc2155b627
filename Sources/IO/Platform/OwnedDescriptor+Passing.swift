internal import CPlatform
internal import Glibc

/// Unix socket pairs, and the passing of descriptors between processes (`SCM_RIGHTS`).
extension OwnedDescriptor {
    /// Creates a connected pair of non-blocking Unix sockets. The caller must adopt or close both descriptors.
    ///
    /// - Parameter hasMessages: Whether the sockets preserve message boundaries, as `send(descriptor:tag:)` requires.
    public static func socketPair(hasMessages: Bool) throws(Errno) -> (Int32, Int32) {
        var (first, second): (Int32, Int32) = (-1, -1)
        try Errno.check(unsafe martlet_socket_pair(hasMessages ? 1 : 0, &first, &second))
        return (first, second)
    }

    /// Sends a duplicate of `descriptor` over this Unix socket. The method throws instead of blocking if the socket's
    /// buffer is full.
    public func send(descriptor: Int32, tag: UInt8) throws(Errno) {
        try Errno.check(martlet_send_descriptor(raw, descriptor, tag))
    }

    /// Returns the next descriptor that was sent to this Unix socket and stores its tag, or returns nil if no
    /// descriptor is waiting.
    public func receiveDescriptor(tag: inout UInt8) throws(Errno) -> OwnedDescriptor? {
        let result = unsafe martlet_receive_descriptor(raw, &tag)
        guard result != -EAGAIN else { return nil }
        return try OwnedDescriptor(opening: result)
    }
}
