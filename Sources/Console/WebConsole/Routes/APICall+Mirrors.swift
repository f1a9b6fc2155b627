internal import ClientRuntime
internal import Diagnostics
internal import Model
internal import TextFormats

/// The API route for the cluster mirrors. It shows the same observations as `martlet status`.
extension APICall {
    func listMirrors() async throws -> JSONValue {
        let outcome = try await identity.health.value()
        if case .rejected(let error) = outcome { throw error }
        guard case .snapshot(let snapshot) = outcome else {
            throw APIError(.unavailable, "No broker responds.")
        }
        let observed = snapshot.observations
        // Without the observations of any broker, an empty list would suggest that the cluster has no mirror.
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
