internal import ClientRuntime
package import Diagnostics
internal import Health
internal import Model

extension ClusterProbe.Outcome {
    /// Returns the snapshot, or throws the reason why the probe failed.
    package func get() throws(ToolFailure) -> ClusterSnapshot {
        switch self {
        case .snapshot(let snapshot): return snapshot
        case .rejected(let error): throw ToolFailure(error)
        case .unreachable(let failures):
            throw .failed(
                failures.noResponseFinding.lines.joined(separator: "\n"))
        }
    }
}

extension WatchedTopics {
    /// Selects the topics that a command line specifies, or all topics if it specifies none.
    init(_ arguments: Arguments) {
        let usesGroups = arguments.has("group") || arguments.has("group-id")
        // `--topic t:0,1` selects partitions of the topic t.
        let topics = arguments.values("topic").map { String($0.prefix { $0 != ":" }) }
        let patterns = arguments.values("include") + arguments.values("topics-include")
        let selection: Selection
        if topics.isEmpty, patterns.isEmpty {
            selection = .all
        } else if patterns.isEmpty, topics.allSatisfy(Self.isLiteral) {
            selection = .named(topics.map(Identifier.init))
        } else {
            selection = .matching(TopicPattern.cleaned((topics + patterns).joined(separator: ",")))
        }
        self.init(selection: selection, usesGroups: usesGroups)
    }

    private static func isLiteral(_ name: String) -> Bool {
        !name.isEmpty
            && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
    }
}
