internal import Diagnostics
package import Health
internal import TextFormats

/// The findings of one `martlet doctor` run, with a summary of the examined resources.
package struct DoctorReport: Sendable {
    package var findings: [HealthFinding]
    /// The number of examined resources of each type.
    package let examined: [(name: String, count: Int)]

    /// A line that states the source and the age of the examined metadata, if they are known.
    package var metadataSummary: String?
    package var metadataAgeMs: Int64?
    /// The requirements for production use that the cluster does not meet, or nil if the requirements were not checked.
    package var productionGaps: [ProductionGap]?

    package init(findings: [HealthFinding], examined: [(name: String, count: Int)]) {
        self.findings = findings
        self.examined = examined
    }

    private var sorted: [HealthFinding] { findings.mostSevereFirst }

    private func count(_ severity: HealthFinding.Severity) -> Int {
        findings.filter { $0.severity == severity }.count
    }

    package var exitCode: Int32 { HealthVerdict(findings).exitCode }

    /// The report as human-readable text.
    package var lines: [String] {
        let seen = examined.map { name, count in
            let singular = name.hasSuffix("ies") ? name.dropLast(3) + "y" : name.dropLast()
            return "\(count) \(count == 1 ? String(singular) : name)"
        }.joined(separator: ", ")
        let counts = HealthFinding.Severity.allCases.reversed().map { severity in
            "\(count(severity)) \(severity.rawValue)\(count(severity) == 1 ? "" : "s")"
        }
        return sorted.flatMap(\.lines) + productionLines + (metadataSummary.map { [$0] } ?? [])
            + ["Examined \(seen): \(counts.joined(separator: ", "))."]
    }

    private var productionLines: [String] {
        guard let productionGaps else { return [] }
        guard !productionGaps.isEmpty else { return ["Production checklist: complete."] }
        return [
            "Production checklist (does not affect the exit code; see docs/operations/production.md):"
        ]
            + productionGaps.flatMap(\.lines)
    }

    /// The report as a single line of JSON.
    package var json: String {
        JSONValue(fields: [
            "examined": JSONValue(entries: examined.map { ($0.name, $0.count) }),
            "findings": .array(sorted.map(\.json)), "metadataAgeMs": metadataAgeMs?.jsonValue,
            "productionGaps": productionGaps.map { .array($0.map(\.json)) },
        ]).rendered
    }
}
