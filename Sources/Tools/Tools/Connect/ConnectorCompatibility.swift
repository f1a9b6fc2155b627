internal import ConnectAPI
internal import ConnectPostgres
internal import ConnectWorker
internal import Diagnostics
internal import Health
internal import TextFormats
internal import ToolKit

/// The result of `martlet connect check` for one connector.
struct ConnectorCompatibility {
    /// Whether a Martlet worker would run the connector. The first case that applies is the connector's outcome.
    enum Outcome: String, CaseIterable {
        /// Martlet lacks the connector class, a converter, a transform or a predicate.
        case missing
        /// Validation rejects a setting, or `apply` rejects the file.
        case rejected
        /// The check could not read or resolve all settings.
        case unchecked
        /// The connector would run, but a setting has no effect or the takeover needs a manual step.
        case differs
        /// The connector would run with the same settings.
        case runs

        var summary: String {
            switch self {
            case .runs: "would run"
            case .differs: "would differ"
            case .unchecked: "not fully checked"
            case .rejected: "would be rejected"
            case .missing: "with a missing plug-in"
            }
        }
    }

    let name: String
    /// The file or the URL from which the settings were read.
    let origin: String
    let className: String
    let outcome: Outcome
    let findings: [HealthFinding]

    /// Creates the result for a connector whose settings could not be read.
    init(unreadable name: String, origin: String, cause: String, remedy: Remedy) {
        (self.name, self.origin, className, outcome) = (name, origin, "", .unchecked)
        findings = [
            HealthFinding(
                .warning, "not-checked", "The settings of \(name) could not be read.",
                evidence: cause, remedy: remedy)
        ]
    }

    /// - Parameter fileProblem: The reason why `apply` would reject the connector's file, apart from its settings.
    init(
        _ name: String, origin: String, settings: [String: String], worker: OfflineWorker,
        fileProblem: String? = nil
    ) {
        (self.name, self.origin) = (name, origin)
        className = settings["connector.class"]?.trimmedAsInJava ?? ""
        let assessment = worker.assess(settings.merging(["name": name]) { own, _ in own })
        let missing = assessment.missingPlugins.map { setting, className in
            HealthFinding(
                .error, "missing-plugin",
                "Connector \(name) needs \(className), which Martlet does not have.",
                evidence: "the class is the connector's \(setting)",
                remedy: .keepOnJavaWorker(isConnectorClass: setting == "connector.class"))
        }
        var rejected = assessment.problems.map {
            HealthFinding(
                .error, "invalid-setting",
                "Connector \(name) would be rejected because of \($0.name).",
                evidence: $0.message,
                remedy: .correctConnector)
        }
        if let fileProblem {
            rejected.append(
                HealthFinding(
                    .error, "invalid-file", "The file of connector \(name) would be rejected.",
                    evidence: fileProblem, remedy: .correctConnectorFile))
        }
        let unchecked = assessment.unresolvedSettings.map {
            HealthFinding(
                .warning, "not-checked",
                "Connector \(name) was not fully checked, because the value of \($0) is unknown.",
                evidence: "the setting refers to a config provider that is not defined",
                remedy: .checkOnWorkerHost
            )
        }
        let differing =
            assessment.warnings.map {
                HealthFinding(
                    .warning, "ignored-setting", "Connector \(name) would ignore \($0.name).",
                    evidence: $0.message,
                    remedy: .removeUnusedConnectorSetting)
            }
            + Self.takeoverSteps(
                of: name, settings: settings, validSettings: assessment.validSettings)
        findings = missing + rejected + unchecked + differing
        outcome =
            zip(Outcome.allCases, [missing, rejected, unchecked, differing]).first { !$1.isEmpty }?
            .0 ?? .runs
    }

    /// Returns a warning for each manual step that moving a valid connector from a Java worker to Martlet requires.
    ///
    /// - Parameter validSettings: The resolved settings with which the check may log in to the database, or nil.
    private static func takeoverSteps(
        of name: String, settings: [String: String], validSettings: [String: String]?
    ) -> [HealthFinding] {
        guard settings["connector.class"]?.contains("PostgresConnector") == true else { return [] }
        let lookup = validSettings.map { valid in
            Result { try SlotConversion.currentPlugin(properties: valid) }
        }
        if case .success(let plugin)? = lookup {
            guard let plugin, plugin != "pgoutput" else { return [] }
            return [
                HealthFinding(
                    .warning, "replication-slot",
                    "Connector \(name) needs its replication slot converted to pgoutput.",
                    evidence: "the slot uses the plug-in \(plugin)",
                    remedy: .convertSlot(isCertain: true))
            ]
        }
        guard settings["plugin.name"] == nil else { return [] }
        return [
            HealthFinding(
                .warning, "replication-slot",
                "Connector \(name) may need its replication slot converted to pgoutput.",
                evidence:
                    "the check could not read the slot from the database, and Debezium uses decoderbufs "
                    + "if plugin.name is unset",
                remedy: .convertSlot(isCertain: false)
            )
        ]
    }

    var json: JSONValue {
        [
            "name": name, "origin": origin, "class": className, "outcome": outcome.rawValue,
            "findings": findings.map(\.json),
        ]
    }
}
