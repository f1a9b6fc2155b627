internal import ClientRuntime
internal import Diagnostics
internal import Health
internal import Model
internal import TextFormats

/// The API route that lists the cluster mirrors. The route returns the same data as `martlet status` shows.
extension APICall {
    func listMirrors() async throws -> JSONValue {
        let outcome = try await identity.health.value()
        if case .rejected(let error) = outcome { throw error }
        guard case .snapshot(let snapshot) = outcome else {
            throw APIError(.unavailable, "No broker responds.")
        }
        let observed = snapshot.healthData
        // Fail if no broker has returned its health data. An empty list would wrongly suggest that the cluster has no
        // mirror.
        guard observed.observedNodes.contains(where: \.isBroker) else {
            try requireClusterPermission(.describe, in: try await view.topology.value())
            throw APIError(.unavailable, "No broker has described the mirrors.")
        }
        let mirrors = observed.mirrors.map {
            $0.json.adding(["findings": $0.findings.map(Self.findingJSON)])
        }
        return object(["mirrors": mirrors])
    }
}
