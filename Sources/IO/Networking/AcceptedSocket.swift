internal import Platform
internal import Synchronization

/// An accepted socket that is being handed over to the event loop that will own it.
final class AcceptedSocket: Sendable {
    let peer: SocketAddress
    /// The TLS session, if the handshake was completed on another loop.
    let tls: TLSStream?
    private let descriptor: Mutex<OwnedDescriptor?>

    init(
        _ descriptor: consuming OwnedDescriptor, _ tls: TLSStream? = nil, from peer: SocketAddress
    ) {
        self.tls = tls
        self.peer = peer
        self.descriptor = Mutex(consume descriptor)
    }

    /// Transfers ownership of the socket to the caller. Returns nil if it was already taken.
    func take() -> OwnedDescriptor? { descriptor.withLock { $0.take() } }
}
