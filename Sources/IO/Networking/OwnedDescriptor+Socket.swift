internal import CPlatform
internal import Glibc
internal import Model
internal import Platform
internal import Ports

extension OwnedDescriptor {
    /// The socket's pending error (`SO_ERROR`), or 0 if there is none. Reading it clears the error.
    var pendingError: Int32 { martlet_socket_error(raw) }

    /// Applies the options for all stream sockets: TCP_NODELAY, keep-alive, the dead-peer timeout and the buffer sizes.
    borrowing func set(_ options: SocketOptions) throws(Errno) {
        try Errno.check(martlet_set_no_delay(raw))
        try Errno.check(martlet_set_keep_alive(raw))
        if let limit = options.keepaliveTimeout {
            try Errno.check(martlet_set_user_timeout(raw, Int32(clamping: limit.inMilliseconds)))
        }
        if options.sendBufferBytes > 0 {
            try set(SOL_SOCKET, SO_SNDBUF, options.sendBufferBytes)
        }
        if options.receiveBufferBytes > 0 {
            try set(SOL_SOCKET, SO_RCVBUF, options.receiveBufferBytes)
        }
    }

    /// Selects Reno congestion control for loopback peers, where no packets are lost. Some kernels default to BBR,
    /// whose pacing costs about 50% more. A failure affects only performance and is ignored.
    borrowing func sendWithoutPacing(to peer: SocketAddress) {
        if peer.isLoopback { _ = unsafe martlet_set_congestion_control(raw, "reno") }
    }

    /// Sets an integer socket option.
    borrowing func set(_ level: Int32, _ option: Int32, _ value: Int) throws(Errno) {
        let value = Int32(clamping: value)
        try Errno.check(martlet_set_option(raw, level, option, value))
    }
}
