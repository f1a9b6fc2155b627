/// The limits on client connections of a broker (KIP-308, KIP-402). All of them can be changed dynamically.
public struct ConnectionLimits: Sendable {
    /// `max.connections`.
    public let total: Int
    /// `max.connections.per.ip`.
    public let perAddress: Int
    /// `max.connections.per.ip.overrides`, by IP address.
    public let overrides: [String: Int]

    /// Reads the limits that are in force in `settings`.
    public init(_ settings: BrokerSettings) {
        total = settings.int("max.connections")
        perAddress = settings.int("max.connections.per.ip")
        overrides =
            SettingRule.connectionCounts(settings.text("max.connections.per.ip.overrides") ?? "")
            ?? [:]
    }

    /// The most connections that one IP address may have.
    public func limit(of address: String) -> Int { overrides[address] ?? perAddress }
}
