/// The limits on client connections of a broker (KIP-308, KIP-402, KIP-612). All of them can be changed dynamically.
public struct ConnectionLimits: Sendable {
    /// The maximum number of connections to the broker (`max.connections`).
    public let total: Int
    /// The maximum number of connections from one IP address (`max.connections.per.ip`).
    public let perAddress: Int
    /// The connection limits of individual IP addresses (`max.connections.per.ip.overrides`).
    public let overrides: [String: Int]
    /// The maximum number of new connections per second to the broker (`max.connection.creation.rate`), or nil if
    /// there is no limit.
    public let creationRate: Int?
    /// The listener-prefixed values of `max.connections`, by listener name in uppercase.
    public let totalByListener: [String: Int]
    /// The listener-prefixed values of `max.connection.creation.rate`, by listener name in uppercase.
    public let creationRateByListener: [String: Int]

    /// Reads the current connection limits from `settings`.
    ///
    /// - Parameter addresses: The resolved IP addresses of each host in `max.connections.per.ip.overrides`. A host
    ///   without an entry is treated as an IP address.
    public init(_ settings: BrokerSettings, addresses: [String: [String]] = [:]) {
        total = settings.int("max.connections")
        perAddress = settings.int("max.connections.per.ip")
        let rate = settings.int("max.connection.creation.rate")
        creationRate = rate < Int32.max ? rate : nil
        totalByListener = Self.listenerValues(of: "max.connections", in: settings)
        creationRateByListener = Self.listenerValues(
            of: "max.connection.creation.rate", in: settings)
        let byHost =
            SettingValidator.connectionCounts(
                settings.text("max.connections.per.ip.overrides") ?? "")
            ?? [:]
        let pairs = byHost.sorted { $0.key < $1.key }.flatMap { host, limit in
            (addresses[host] ?? [host]).map { ($0, limit) }
        }
        overrides = Dictionary(pairs, uniquingKeysWith: { $1 })
    }

    private static func listenerValues(of setting: String, in settings: BrokerSettings) -> [String:
        Int]
    {
        var values: [String: Int] = [:]
        for name in settings.listenerPrefixedNames {
            guard let (listener, bare) = SettingTables.splitListenerPrefix(name), bare == setting
            else {
                continue
            }
            values[listener.uppercased()] = settings.explicitValue(name).flatMap { Int($0) }
        }
        return values
    }

    /// Returns the maximum number of connections from `address`.
    public func limit(of address: String) -> Int { overrides[address] ?? perAddress }
}
