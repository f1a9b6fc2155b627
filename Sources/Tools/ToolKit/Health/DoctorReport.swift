package import Diagnostics
internal import TextFormats

/// The findings of one `martlet doctor` run, with a summary of the examined resources.
package struct DoctorReport: Sendable {
    package var findings: [HealthFinding]
    /// The number of examined resources of each type.
    package let examined: [(name: String, count: Int)]

    /// A line that states the source and the age of the examined metadata, if they are known.
    package var metadataSummary: String?
    package var metadataAgeMs: Int64?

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
        return sorted.flatMap(\.lines) + (metadataSummary.map { [$0] } ?? [])
            + ["Examined \(seen): \(counts.joined(separator: ", "))."]
    }

    /// The report as a single line of JSON.
    package var json: String {
        JSONValue(fields: [
            "examined": JSONValue(entries: examined.map { ($0.name, $0.count) }),
            "findings": .array(sorted.map(\.json)), "metadataAgeMs": metadataAgeMs?.jsonValue,
        ]).rendered
    }
}
