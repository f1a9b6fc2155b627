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
            "Generated from `Sources/Server/KafkaAPIs/APITable+Supported.swift`, the schemas and",
            "`Sources/Core/Model/ErrorCode.swift`.",
            "Messages are defined in `Sources/Formats/WireMessages/Definitions`, using Martlet's",
            "[schema grammar](../Sources/Generators/WireSchema/Grammar.md).", "", "## APIs", "",
            "ApiVersions advertises these versions. Some APIs also accept lower versions, for clients that do not "
                + "negotiate.", "",
            "| key | API | versions | available to |", "|---|---|---|---|",
        ]
        for entry in APITable.supported.entries where !entry.key.isPrivate {
            let shown = "\(entry.advertisedMinVersion) to \(entry.versions.upperBound)"
            let lower =
                entry.advertisedMinVersion == entry.versions.lowerBound
                ? "" : ", accepted from \(entry.versions.lowerBound)"
            lines.append(
                "| \(entry.key.rawValue) | \(entry.key) | \(shown)\(lower) | "
                    + "\(listeners(of: entry)) |")
        }
        let served = Set(APITable.supported.entries.map(\.key))
        let others = ApiKey.all.map(\.key).filter { !served.contains($0) }.sorted()
        if !others.isEmpty {
            let names = others.map { "\($0) (\($0.rawValue))" }.joined(separator: ", ")
            lines += ["", "Not supported yet: \(names)."]
        }
        lines += privateAPIs + extensionFields
        lines += ["", "## Errors", "", "| code | name | client action |", "|---|---|---|"]
        for (code, entry) in ErrorCode.table.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
            lines.append(
                "| \(code.rawValue) | `\(entry.name)` | \(advice(code, entry.retryPolicy)) |")
        }
        return lines.joined(separator: "\n") + "\n"
    }

    private static func listeners(of entry: APIEntry) -> String {
        entry.listeners.map { $0 == .broker ? "clients and brokers" : "controller listeners" }
            .joined(separator: ", ")
    }

    private static var privateAPIs: [String] {
        let rows = APITable.supported.entries.filter(\.key.isPrivate).map { entry in
            let (key, versions) = (entry.key, entry.versions)
            let path = "Sources/Formats/PrivateMessages/Definitions/\(key.rawValue)_\(key).schema"
            let purpose = SourceTree.shared.text(path)?.prefix { $0 != "\n" }.dropFirst(2) ?? ""
            return "| \(key.rawValue) | [\(key)](../\(path)) | \(versions.lowerBound) to "
                + "\(versions.upperBound) | \(listeners(of: entry)) | \(purpose) |"
        }
        return [
            "", "## Private APIs", "",
            "Only Martlet's nodes and tools use these APIs. ApiVersions advertises them only to a peer whose client",
            "software name is `martlet`, which the Swift libraries also send. [Formats](design/formats.md#between-nodes)",
            "lists their permissions.",
            "", "| key | API | versions | available to | purpose |", "|---|---|---|---|---|",
        ] + rows
    }

    private static var extensionFields: [String] {
        let rows = ExtensionField.all.map {
            "| `0x\(String($0.tag, radix: 16))` | `\($0.owner)` | `\($0.name): \($0.type)` | \($0.summary) |"
        }
        return [
            "", "## Extension fields", "",
            "Martlet adds these tagged fields to Kafka's messages and records, and Apache Kafka ignores them. The",
            "[schema grammar](../Sources/Generators/WireSchema/Grammar.md#extension-fields) defines their encoding.",
            "", "| tag | in | field | meaning |", "|---|---|---|---|",
        ] + rows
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
