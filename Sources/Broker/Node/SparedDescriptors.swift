/// Shares of the process's descriptors that connections from outside do not get.
enum SparedDescriptors {
    /// For files, and for the connections that this node makes.
    static let byAll = 1.0 / 16
    /// As many again for other nodes and for probes: clients must not lock them out.
    static let byClients = 2 * byAll
}
