internal import Ports
internal import ServerCore

/// Back-pressure for wide requests.
///
/// A Java producer reserves a whole `batch.size` of its buffer for each batch in flight. Five wide requests would
/// exhaust that buffer, and the producer would send every batch almost empty. As in Kafka, the connection therefore
/// reads no further request until a wide request has completed, and its socket has a small receive buffer.
extension ClientConnection {
    /// The number of partitions from which a Produce request that expects a response is *wide*.
    package static let wideRequestPartitionsMin = 64
    /// The number of bytes without a wide request after which the kernel sizes the receive buffer again. Shrinking a
    /// buffer can drop packets, so the size must not change often.
    static let narrowBytesUntilAutomaticBuffer = 64 << 20

    /// Pauses the connection until the caller clears `hasWideRequestInFlight`.
    package func beginWideRequest() {
        hasWideRequestInFlight = true
        let node = server.context.node
        guard node.adaptsReceiveBuffers else { return }
        (connection as? any ReceiveBufferLimiting)?.limitReceiveBuffer(
            to: node.socketBufferBytes("socket.receive.buffer.bytes"),
            forNext: Self.narrowBytesUntilAutomaticBuffer)
    }
}
