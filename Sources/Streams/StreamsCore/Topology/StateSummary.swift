/// The names of a topology's stores and repartition topics, which identify its persistent state.
///
/// Generated names contain the position of their operator, so adding an operator can rename every later store, and a
/// renamed store starts empty. The runtime saves this summary, and startup fails if a topology would orphan state.
package struct StateSummary: Hashable, Sendable {
    /// The sorted lines of the summary, such as `store counts key-value` or `repartition app-words-repartition`.
    package let lines: [String]

    private static let header = "martlet-streams-state 1"

    package init(_ plan: TopologyPlan) {
        let stores = (plan.merged.stores + (plan.global?.stores ?? [])).map { store in
            "store \(store.configuration.name) \(store.configuration.kind.name)"
                + (store.usesSourceTopic ? " from \(store.serdeTopic)" : "")
        }
        lines = (stores + plan.merged.repartitionSourceTopics.map { "repartition \($0.name)" })
            .sorted()
    }

    /// Parses a saved summary. Returns nil if `text` does not start with the expected header.
    package init?(text: String) {
        let all = text.split(separator: "\n").map(String.init)
        guard all.first == Self.header else { return nil }
        lines = Array(all.dropFirst())
    }

    package var text: String { ([Self.header] + lines).joined(separator: "\n") + "\n" }

    /// Returns a diff with `-` and `+` lines if `previous` has a store or topic that this summary lacks, or else nil.
    package func orphanedState(since previous: StateSummary) -> String? {
        let removed = previous.lines.filter { !lines.contains($0) }
        guard !removed.isEmpty else { return nil }
        let added = lines.filter { !previous.lines.contains($0) }
        return (removed.map { "- " + $0 } + added.map { "+ " + $0 }).joined(separator: "\n")
    }
}
