package import Diagnostics
package import TextFormats

extension HealthFinding {
    package var json: JSONValue {
        [
            "severity": severity.rawValue, "check": check, "what": problem, "evidence": evidence,
            "remedy": remedy,
        ]
    }
}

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

    /// Maps a health check's identifier to the less severe checks whose findings can be the root cause of its findings.
    private static let milderCauses = ["below-min-isr": ["under-replicated"]]

    /// The findings by descending severity, except that a cause always precedes its consequence. Findings of
    /// equal severity keep their order.
    private var sorted: [HealthFinding] {
        var rest = HealthFinding.Severity.allCases.reversed().flatMap { severity in
            findings.filter { $0.severity == severity }
        }
        var ordered: [HealthFinding] = []
        while let next = rest.first {
            let causes = Self.milderCauses[next.check] ?? []
            ordered.append(rest.remove(at: rest.firstIndex { causes.contains($0.check) } ?? 0))
        }
        return ordered
    }

    private func count(_ severity: HealthFinding.Severity) -> Int {
        findings.filter { $0.severity == severity }.count
    }

    /// The exit code of `doctor`: 0 if healthy, 2 for warnings and 3 for errors. Exit code 1 means that the tool could
    /// not run its checks.
    package var exitCode: Int32 {
        switch findings.map(\.severity).max() {
        case nil, .note: ExitCode.success
        case .warning: 2
        case .error: 3
        }
    }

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
