/// The host and port of a node in the metadata quorum.
public struct QuorumAddress: Hashable, Sendable, CustomStringConvertible {
    /// A host name or an IP address. A name is resolved again on every connection attempt.
    public let host: String
    public let port: UInt16

    public init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }

    public var description: String { "\(host):\(port)" }
}
