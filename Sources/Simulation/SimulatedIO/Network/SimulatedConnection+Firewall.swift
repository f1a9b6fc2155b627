extension SimulatedConnection {
    /// True if this is the client side of a connection whose packets to the server's port are dropped.
    var isPortCut: Bool {
        !isAccepted && network.isCut(from: process.host, to: remoteHost, port: port)
    }
}
