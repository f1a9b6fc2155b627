package import Model

/// The addresses and paths that all simulated nodes use. The checkers rely on them to identify connections and files.
public enum NodeLayout {
    public static let dataDirectory = "/data"
    package static let brokerPort: UInt16 = 9092
    package static let controllerPort: UInt16 = 9093

    package static func host(of id: BrokerID) -> String { "10.0.0.\(id.rawValue)" }

    /// Returns the id of the node on `host`, or nil for a client host.
    static func id(of host: String) -> BrokerID? {
        let prefix = "10.0.0."
        guard host.hasPrefix(prefix) else { return nil }
        return Int32(host.dropFirst(prefix.count)).map { BrokerID($0) }
    }
}
