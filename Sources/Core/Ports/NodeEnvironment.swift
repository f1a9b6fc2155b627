/// The environment of one node: file system, network, randomness and event loops. Linux and the simulator each provide
/// one per node.
public struct NodeEnvironment: Sendable {
    public let fileSystem: any FileSystem
    public let transport: any Transport
    public let entropy: any RandomSource
    /// The event loops that own connections and partitions. There is at least one.
    public let dataLoops: [any EventLoop]
    /// The loop that owns Raft and the controller.
    public let metadataLoop: any EventLoop
    /// The loop that serves the controller listeners, so that heartbeats and Raft requests never wait behind a busy
    /// data loop. If nil, the data loops serve them.
    public let controllerListenerLoop: (any EventLoop)?
    /// The loop that serves health probes and metrics, so that they respond while a disk blocks a data loop. If nil,
    /// the first data loop serves them.
    public let httpLoop: (any EventLoop)?
    /// The client for outgoing HTTP requests, or nil if the environment has none.
    public var httpClient: (any HTTPTransport)?
    /// The access to Kerberos and OAuth token endpoints, or nil if the environment has none.
    public var identityProvider: (any IdentityProvider)?
    /// The registered schemas, for topics that validate schema IDs, or nil if the environment has no registry.
    public var schemaDirectory: (any SchemaDirectory)?
    /// Reads the secret files that the node's properties refer to, and returns the resulting properties. The function
    /// blocks on disk I/O. It is nil if the properties refer to no secret file.
    public var resolveSecretFiles: (@Sendable () throws -> [String: String])?
    /// The absolute path of the process's working directory, against which relative paths are resolved.
    public var workingDirectory = "/"

    public init(
        fileSystem: any FileSystem, transport: any Transport, entropy: any RandomSource,
        dataLoops: [any EventLoop], metadataLoop: any EventLoop,
        controllerListenerLoop: (any EventLoop)? = nil, httpLoop: (any EventLoop)? = nil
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

    /// Returns `path` as an absolute path without repeated or trailing slashes, which is how Kafka's admin APIs spell a
    /// log directory. Like Java's `getAbsolutePath`, this method resolves neither `..` nor symbolic links.
    public func absolutePath(_ path: String) -> String {
        let full = path.hasPrefix("/") ? path : "\(workingDirectory)/\(path)"
        return "/" + full.split(separator: "/").joined(separator: "/")
    }
}
