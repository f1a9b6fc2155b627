internal import Bytes
internal import ClientRuntime
internal import Diagnostics
internal import Model
internal import SASL
internal import Telemetry

/// The Kafka clients and caches for one set of credentials. Login sessions with equal credentials share an identity.
final class ClientIdentity: Sendable {
    let view: ClusterView
    /// The user's password or access token as the value of an HTTP `Authorization` header, or nil if there is none.
    let authorization: String?
    let registry: RegistryConnection?
    /// The cached cluster snapshot for the checks of `martlet doctor`.
    let doctor: CachedValue<ClusterProbe.Outcome>
    let setAsideRecords: CachedValue<[BrokerSetAsideRecords]>

    init(_ configuration: ClientConfiguration, runtime: ClientRuntime, _ settings: ConsoleSettings)
    {
        var client = configuration
        client.clientID = "martlet-console"
        let lastModified = settings.node.map { node -> @Sendable () async -> Instant in
            { await node.recentChanges().lastModified }
        }
        let view = ClusterView(
            client, runtime: runtime, recordLimits: settings.recordLimits,
            lastModified: lastModified)
        self.view = view
        let authorization: String? =
            switch client.credentials {
            case .plain(let user, let password), .scram(_, let user, let password, isToken: false):
                "Basic " + SharedBytes(utf8: "\(user):\(password)").base64
            case .token(.issued(let token)): "Bearer \(token)"
            case .scram(_, _, _, isToken: true), .token(.unsigned), .external, nil: nil
            }
        self.authorization = authorization
        registry = settings.schemaRegistryURL.map {
            RegistryConnection(url: $0, authorization: authorization, tls: settings.serviceTLS)
        }
        doctor = CachedValue(maxAge: .seconds(10)) { () throws(ClientError) in
            await Self.inspectCluster(view)
        }
        setAsideRecords = CachedValue(maxAge: .seconds(5)) { () throws(ClientError) in
            try await Self.findSetAsideRecords(view)
        }
    }

    private static func findSetAsideRecords(_ view: ClusterView) async throws(ClientError)
        -> [BrokerSetAsideRecords]
    {
        let brokers = try await view.topology.value().upBrokers
        return try await withTemporaryAdmin(
            view.configuration, view.runtime, timeout: .seconds(3)
        ) {
            await BrokerSetAsideRecords.fetch(from: brokers, using: $0)
        }
    }

    private static func inspectCluster(_ view: ClusterView) async -> ClusterProbe.Outcome {
        var client = view.configuration
        client.operationTimeout = ClusterInspector.operationTimeout
        let probe = ClusterProbe(client, runtime: view.runtime, topics: .none)
        let outcome = await probe.probeUntilConfirmed()
        await probe.close()
        guard case .snapshot(let probed) = outcome else { return outcome }
        let admin = Admin(client, runtime: view.runtime)
        let snapshot = await ClusterInspector(admin: admin, client: client, runtime: view.runtime)
            .snapshot(extending: probed)
        await admin.close()
        return .snapshot(snapshot)
    }
}
