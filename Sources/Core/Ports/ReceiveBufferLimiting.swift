/// A connection whose receive buffer can be limited for a while. Simulated connections have buffers of a fixed size.
public protocol ReceiveBufferLimiting: Connection {
    /// Replaces the kernel's automatic tuning of the receive buffer with a fixed size, so that the peer has to wait
    /// while this connection does not read. The automatic tuning resumes after `byteCount` more bytes have been read,
    /// unless this method is called again.
    func limitReceiveBuffer(to size: Int, forNext byteCount: Int)
}
