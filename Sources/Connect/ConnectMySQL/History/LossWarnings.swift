internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import TextFormats

/// The warnings about changes that are missing from the topics. A restarted task does not see the causes again, so each
/// offset stores the latest warning of each kind until the user clears the warnings.
struct LossWarnings: Equatable {
    /// The type of the signal that clears the warnings.
    static let clearSignal = "clear-warnings"

    private static let kinds = [
        "changesLost", "changesSkipped", "commitsUnconfirmed", "definitionRecovered",
        "eventSkipped", "grantsChanged", "rowsChangedByDDL", "rowsRolledBack", "snapshotFailed",
        "statementLogged", "tableDropped", "truncateSkipped", "valueReplacedByNull",
    ]
    /// The kind of the warning that explains how to clear the other warnings.
    private static let explanationKind = "warningsRestored"

    /// The text of the latest warning, by kind.
    private var texts: [String: String] = [:]

    init() {}

    init(in warnings: TaskWarnings) {
        for kind in Self.kinds { texts[kind] = warnings.summary(of: kind) }
    }

    init(stored json: JSONValue?) {
        for kind in Self.kinds { texts[kind] = json?[kind]?.string }
    }

    /// The warnings as a JSON object, or nil if there are no warnings.
    var stored: String? {
        guard !texts.isEmpty else { return nil }
        let members = texts.sorted { $0.key < $1.key }.map {
            JSONValue.Member(name: $0.key, value: .string($0.value))
        }
        return JSONValue.object(members).text()
    }

    /// Shows the stored warnings in the status of a newly started task.
    func restore(to warnings: TaskWarnings, settings: MySQLSettings) {
        var shown = texts
        let key = CaptureKeys.skippedOperations
        if settings.common.config.properties[key.name] != nil, settings[key].contains("t") {
            shown["truncateSkipped"] = nil
        }
        guard !shown.isEmpty else { return }
        for kind in Self.kinds { warnings.set(kind, shown[kind]) }
        warnings.set(
            Self.explanationKind,
            "Some warnings are about changes from before the task's start. After you have repaired "
                + "the topics, send the signal \(Self.clearSignal), or remove the member warnings "
                + "from the connector's offset.")
    }

    static func clear(in warnings: TaskWarnings) {
        warnings.removeAll(of: kinds + [explanationKind])
    }
}
