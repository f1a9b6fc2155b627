/// The limits on client connections of a broker (KIP-308, KIP-402). All of them can be changed dynamically.
public struct ConnectionLimits: Sendable {
    /// The maximum number of connections to the broker (`max.connections`).
    public let total: Int
    /// The maximum number of connections from one IP address (`max.connections.per.ip`).
    public let perAddress: Int
    /// The connection limits of individual IP addresses (`max.connections.per.ip.overrides`).
    public let overrides: [String: Int]

    /// Reads the current connection limits from `settings`.
    ///
    /// - Parameter addresses: The resolved IP addresses of each host in `max.connections.per.ip.overrides`. A host
    ///   without an entry is treated as an IP address.
    public init(_ settings: BrokerSettings, addresses: [String: [String]] = [:]) {
        total = settings.int("max.connections")
        perAddress = settings.int("max.connections.per.ip")
        let byHost =
            SettingValidator.connectionCounts(
                settings.text("max.connections.per.ip.overrides") ?? "")
            ?? [:]
        let pairs = byHost.sorted { $0.key < $1.key }.flatMap { host, limit in
            (addresses[host] ?? [host]).map { ($0, limit) }
        }
        overrides = Dictionary(pairs, uniquingKeysWith: { $1 })
    }

    /// Returns the maximum number of connections from `address`.
    public func limit(of address: String) -> Int { overrides[address] ?? perAddress }
}
