internal import ClientRuntime
internal import Model

extension ClusterChecks {
    /// Reports brokers whose ID is also used by a second running process (decision 0139).
    static func checkDuplicateIDs(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        snapshot.examinedNodes.compactMap { node in
            guard let duplicate = node.duplicateAddress else { return nil }
            let id = node.id.rawValue
            return HealthFinding(
                .error, "duplicate-broker-id", "Two processes use broker ID \(id).",
                evidence: "broker \(id) is registered at \(node.address.description), and the "
                    + "controller rejects a second process at \(duplicate)",
                remedy:
                    "stop the second process; to run that process as a new broker, give it its own "
                    + "node.id and newly formatted log directories")
        }
    }
}
