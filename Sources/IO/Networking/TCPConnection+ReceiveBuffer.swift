internal import Glibc
internal import Platform
internal import Ports

extension TCPConnection: ReceiveBufferLimiting {
    /// The socket option `SO_BUF_LOCK` of Linux 5.15, whose bits exclude the buffers from automatic tuning.
    static let bufferLockOption: Int32 = 72
    /// The bit `SOCK_SNDBUF_LOCK` of that option.
    private static let sendBufferLock = 1

    func limitReceiveBuffer(to size: Int, forNext byteCount: Int) {
        precondition(byteCount > 0, "the limit must last for at least one byte")
        guard isOpen else { return }
        let wasLimited = bytesUntilAutomaticBuffer > 0
        bytesUntilAutomaticBuffer = byteCount
        guard !wasLimited else { return }
        // The kernel compares the low-water mark with the buffer's size only when the mark is set.
        setLowWaterMark(1)
        setSocketOption(SO_RCVBUF, to: size)
    }

    /// Counts received bytes, and ends the limit on the receive buffer when it has expired.
    func countTowardsAutomaticBuffer(_ byteCount: Int) {
        guard bytesUntilAutomaticBuffer > 0 else { return }
        bytesUntilAutomaticBuffer = max(bytesUntilAutomaticBuffer - byteCount, 0)
        guard bytesUntilAutomaticBuffer == 0 else { return }
        let locks = options.sendBufferBytes > 0 ? Self.sendBufferLock : 0
        do throws(Errno) {
            try socket?.set(SOL_SOCKET, Self.bufferLockOption, locks)
        } catch {
            // An older kernel does not know the option. The buffer then keeps its fixed size, as in Kafka.
            if error != Errno(ENOPROTOOPT) { finish(failure(error, "receive")) }
        }
    }
}
