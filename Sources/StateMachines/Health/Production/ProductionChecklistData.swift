package import Model

/// The data that the production checklist needs in addition to the `ClusterHealthData`.
package struct ProductionChecklistData: Sendable {
    /// The result of requesting a broker's configs.
    package enum BrokerConfigs: Sendable {
        /// The configs that have a value, by name.
        case described([String: String])
        case failed(reason: String)
    }

    /// The result of requesting the status of the backup that the brokers name in `console.backup.url`.
    package enum Backup: Sendable {
        /// No broker has the config `console.backup.url`. A backup process may be running anyway, because a backup
        /// process is an ordinary client and does not depend on that config.
        case notNamed
        case failed(url: String, reason: String)
        /// The backup process has responded. `pointAge` is the age of the backup's newest restore point, or nil if the
        /// backup has no restore point. `problem` describes a damaged backup object, or a failure that has occurred
        /// after the newest complete restore point was created.
        case running(url: String, pointAge: Duration?, problem: String?)
    }

    /// The result of requesting each broker's configs. A broker that was not reachable has no entry.
    package var configs: [BrokerID: BrokerConfigs] = [:]
    package var backup = Backup.notNamed

    package init() {}

    /// The value of `console.backup.url` on the broker with the lowest ID that has this setting.
    package var backupURL: String? {
        configs.sorted { $0.key < $1.key }.compactMap { _, response in
            guard case .described(let values) = response else { return nil }
            return values["console.backup.url"]
        }.first { !$0.isEmpty }
    }
}

/// The security of one of a broker's listeners, as the broker's configs describe it.
struct ListenerSecurity {
    let name: String
    let securityProtocol: String
    private let clientAuthentication: String?

    init(named name: String, in configs: [String: String]) {
        self.name = name
        let mapping = Self.elements(of: configs["listener.security.protocol.map"]?.uppercased())
            .first { $0.hasPrefix(name + ":") }
        // As in Kafka, a controller listener uses PLAINTEXT if `listener.security.protocol.map` does not list it.
        securityProtocol = mapping.map { String($0.dropFirst(name.count + 1)) } ?? "PLAINTEXT"
        clientAuthentication =
            configs["listener.name.\(name.lowercased()).ssl.client.auth"]
            ?? configs["ssl.client.auth"]
    }

    /// Returns the listeners, sorted by name, that appear in the given broker settings, such as `listeners`.
    static func all(listedIn settings: String..., of configs: [String: String])
        -> [ListenerSecurity]
    {
        let names = settings.flatMap { elements(of: configs[$0]) }.map {
            $0.prefix { $0 != ":" }.uppercased()
        }
        return Set(names).sorted().map { ListenerSecurity(named: $0, in: configs) }
    }

    private static func elements(of list: String?) -> [String] {
        (list ?? "").filter { !$0.isWhitespace }.split(separator: ",").map { String($0) }
    }

    var isEncrypted: Bool { ["SSL", "SASL_SSL"].contains(securityProtocol) }

    var requiresAuthentication: Bool {
        securityProtocol.hasPrefix("SASL_")
            || securityProtocol == "SSL" && clientAuthentication?.lowercased() == "required"
    }
}
