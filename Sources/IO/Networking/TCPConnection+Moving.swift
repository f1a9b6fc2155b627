internal import Bytes
internal import Platform
internal import Ports

extension TCPConnection {
    func move(
        to loop: any EventLoop, replaying frames: [SharedBytes],
        _ makeHandler: @escaping @Sendable (any Connection) -> any ConnectionHandler
    ) -> Bool {
        setLowWaterMark(1)
        guard isOpen, queue.isEmpty, reader.isBetweenFrames, !peerHasEnded, let watch,
            let raw = socket?.raw, let address = SocketAddress.remote(of: raw),
            let taken = socket.take()
        else { return false }
        network.loop.unwatch(watch, of: raw)
        let tls = self.tls.take()
        self.watch = nil
        handler = nil
        phase = .closed
        releaseResources()

        let accepted = AcceptedSocket(taken, tls, from: address)
        let (next, services, options) = (services.network(of: loop), services, options)
        loop.post {
            guard let socket = accepted.take() else { return }
            let moved = TCPConnection(
                next, services: services, options: options, peer: accepted.peer.text, phase: .open)
            let handler = makeHandler(moved)
            moved.begin(on: socket, accepted.tls, handler: handler)
            if moved.isOpen { handler.received(frames, on: moved) }
        }
        return true
    }
}
