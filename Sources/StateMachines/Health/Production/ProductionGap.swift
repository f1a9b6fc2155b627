package import TextFormats

/// A requirement for production that a cluster does not meet, or that could not be verified.
///
/// An unmet requirement is not a `HealthFinding` and never affects the health verdict, because a development cluster is
/// healthy without meeting these requirements.
package struct ProductionGap: Hashable, Sendable {
    package enum Requirement: String, CaseIterable, Sendable {
        case encryption, authentication, authorizer, racks, replication, backup, monitoring
    }

    package enum State: String, Sendable {
        case missing, unverified
    }

    package let requirement: Requirement
    package let state: State
    package let evidence: String

    /// The steps that the operator must take to meet the requirement, in the order in which to take them.
    package var steps: [Remedy] {
        switch requirement {
        case .encryption: [.encryptListeners]
        case .authentication: [.authenticateListeners]
        case .authorizer: [.enableAuthorizer]
        case .racks: [.assignRacks]
        case .replication: [.raiseReplicationDefaults, .requireTwoInSyncReplicas]
        case .backup: [.runBackup]
        case .monitoring: [.monitorNodes]
        }
    }

    package var lines: [String] {
        ["  \(requirement.rawValue): \(state.rawValue) (\(evidence))"] + steps.map { "      \($0)" }
    }

    /// The unmet or unverified requirement in the JSON form that `martlet doctor --json` prints.
    package var json: JSONValue {
        [
            "requirement": requirement.rawValue, "state": state.rawValue, "evidence": evidence,
            "steps": steps.map(\.json),
        ]
    }
}
