import Wire

@testable import KafkaAPIs
@testable import Model
@testable import RequestDispatch
@testable import ServerCore

/// Renders `docs/protocol.md` from the tables of APIs and errors.
enum ProtocolPage {
    static let path = "docs/protocol.md"

    static var text: String {
        var lines = [
            "# Protocol", "",
            "Generated from `Sources/Server/KafkaAPIs/APITable+Supported.swift` and",
            "`Sources/Core/Model/ErrorCode.swift`.",
            "Messages are defined in `Sources/Formats/WireMessages/Definitions`, using Martlet's",
            "[schema grammar](../Sources/Generators/WireSchema/Grammar.md).", "", "## APIs", "",
            "ApiVersions advertises these versions. Some APIs also accept lower versions, for clients that do not "
                + "negotiate.", "",
            "| key | API | versions | available to |", "|---|---|---|---|",
        ]
        for entry in APITable.supported.entries {
            let shown = "\(entry.advertisedMinVersion) to \(entry.versions.upperBound)"
            let lower =
                entry.advertisedMinVersion == entry.versions.lowerBound
                ? "" : ", accepted from \(entry.versions.lowerBound)"
            let listeners = entry.listeners.map {
                $0 == .broker ? "clients and brokers" : "controller listeners"
            }
            lines.append(
                "| \(entry.key.rawValue) | \(entry.key) | \(shown)\(lower) | "
                    + "\(listeners.joined(separator: ", ")) |")
        }
        let served = Set(APITable.supported.entries.map(\.key))
        let others = ApiKey.all.map(\.key).filter { !served.contains($0) }.sorted()
        if !others.isEmpty {
            let names = others.map { "\($0) (\($0.rawValue))" }.joined(separator: ", ")
            lines += ["", "Not supported yet: \(names)."]
        }
        lines += ["", "## Errors", "", "| code | name | client action |", "|---|---|---|"]
        for (code, entry) in ErrorCode.table.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
            lines.append(
                "| \(code.rawValue) | `\(entry.name)` | \(advice(code, entry.retryPolicy)) |")
        }
        return lines.joined(separator: "\n") + "\n"
    }

    private static func advice(_ code: ErrorCode, _ advice: ErrorCode.RetryPolicy) -> String {
        guard code != .none else { return "" }
        switch advice {
        case .fail: return "reports the error to the application"
        case .retry: return "retries the request"
        case .refreshAndRetry: return "rediscovers the leader or coordinator, then retries"
        }
    }
}
