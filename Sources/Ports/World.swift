/// The environment of one node: file system, network, randomness and event loops. Linux and the simulator each provide
/// one per node.
public struct World: Sendable {
    public let fileSystem: any FileSystem
    public let transport: any Transport
    public let entropy: any Entropy
    /// Loops that own connections and partitions, at least one.
    public let dataLoops: [any Loop]
    /// The loop that owns Raft and the controller.
    public let metadataLoop: any Loop
    /// The loop that serves the controller listeners, so that heartbeats and Raft requests never wait behind a busy
    /// data loop. If nil, the data loops serve them.
    public let controllerListenerLoop: (any Loop)?
    /// The loop that serves health probes and metrics, so that they respond while a disk blocks a data loop. If nil,
    /// the first data loop serves them.
    public let httpLoop: (any Loop)?

    public init(
        fileSystem: any FileSystem, transport: any Transport, entropy: any Entropy,
        dataLoops: [any Loop], metadataLoop: any Loop,
        controllerListenerLoop: (any Loop)? = nil, httpLoop: (any Loop)? = nil
    ) {
        precondition(!dataLoops.isEmpty, "a node needs at least one data loop")
        self.fileSystem = fileSystem
        self.transport = transport
        self.entropy = entropy
        self.dataLoops = dataLoops
        self.metadataLoop = metadataLoop
        self.controllerListenerLoop = controllerListenerLoop
        self.httpLoop = httpLoop
    }
}
