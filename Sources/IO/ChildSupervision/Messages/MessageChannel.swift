internal import Bytes
internal import Networking
internal import Platform
internal import Ports

/// One end of the channel between a node and its child process: length-prefixed messages on a Unix socket. Sending
/// never blocks. The channel is confined to one event loop.
final class MessageChannel<Incoming: ChannelMessage, Outgoing: ChannelMessage>: ConnectionHandler {
    /// Receives each message, in order.
    var onMessage: (Incoming) -> Void = { _ in }
    /// Receives the cause when the other process has closed the channel or has sent an invalid message.
    var onClosed: (_ cause: String) -> Void = { _ in }

    private var connection: (any Connection)?
    /// The messages that were sent before the connection started.
    private var earlyChunks: [OutgoingChunk] = []
    private var isClosed = false

    /// Starts to exchange messages on `socket`. A larger incoming message than `messageBytesMax` closes the channel.
    func open(
        _ socket: consuming OwnedDescriptor, messageBytesMax: Int, on loop: any EventLoop,
        transport: LinuxTransport
    ) {
        let options = SocketOptions(framing: .lengthPrefixed(limit: messageBytesMax))
        let accept: (any Connection) -> (any ConnectionHandler)? = { self.start(on: $0) }
        let boundAccept = LoopBound(accept, on: loop)
        transport.adopt(socket, options: options, on: loop) { boundAccept.take()($0) }
    }

    private func start(on connection: any Connection) -> (any ConnectionHandler)? {
        guard !isClosed else { return nil }
        self.connection = connection
        connection.send(exchange(&earlyChunks, with: []))
        return self
    }

    func send(_ message: Outgoing) {
        guard !isClosed else { return }
        var writer = ByteWriter()
        writer.int32(0)
        message.write(to: &writer)
        let trailing = message.trailingBytes
        let length = Int32(clamping: writer.count - 4 + trailing.count)
        writer.overwrite(length, at: 0)
        var chunks = [OutgoingChunk.bytes(writer.finish())]
        if !trailing.isEmpty { chunks.append(.bytes(trailing)) }
        if let connection { connection.send(chunks) } else { earlyChunks += chunks }
    }

    /// Closes the channel and discards the unsent messages. Neither callback runs afterwards.
    func close() {
        isClosed = true
        (onMessage, onClosed) = ({ _ in }, { _ in })
        connection.take()?.close(discarding: true)
    }

    private func fail(_ cause: String) {
        let notify = onClosed
        close()
        notify(cause)
    }

    func connected(_ connection: any Connection) {}
    func drained(_ connection: any Connection) {}
    func closed(_ connection: any Connection, _ reason: CloseReason) { fail(reason.description) }

    func received(_ frames: [SharedBytes], on connection: any Connection) {
        for frame in frames where !isClosed {
            var reader = ByteReader(frame)
            do {
                onMessage(try Incoming(from: &reader))
            } catch {
                fail("\(error)")
            }
        }
    }
}
