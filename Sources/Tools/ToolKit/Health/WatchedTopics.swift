internal import Model

/// The topics whose partitions a `ClusterProbe` checks.
package struct WatchedTopics: Hashable, Sendable {
    /// The rule that selects the topics.
    enum Selection: Hashable, Sendable {
        case named([Identifier])
        /// The topics that match a regular expression in the syntax of `TopicPattern`.
        case matching(String)
        case all
    }

    /// The topic that stores the state of consumer groups.
    static let offsetsTopic: Identifier = "__consumer_offsets"

    package static let none = WatchedTopics(selection: .named([]))
    package static let all = WatchedTopics(selection: .all)

    let selection: Selection
    /// True if the command needs a group coordinator, and therefore the offsets topic.
    var usesGroups = false
}

extension WatchedTopics {
    /// Selects the topics that a command line specifies, or all topics if it specifies none.
    init(_ arguments: Arguments) {
        usesGroups = arguments.has("group") || arguments.has("group-id")
        // `--topic t:0,1` selects partitions of the topic t.
        let topics = arguments.values("topic").map { String($0.prefix { $0 != ":" }) }
        let patterns = arguments.values("include") + arguments.values("topics-include")
        if topics.isEmpty, patterns.isEmpty {
            selection = .all
        } else if patterns.isEmpty, topics.allSatisfy(Self.isLiteral) {
            selection = .named(topics.map(Identifier.init))
        } else {
            selection = .matching((topics + patterns).joined(separator: ","))
        }
    }

    /// Returns a predicate over topic names. An invalid regular expression selects every topic.
    func predicate() -> (Identifier) -> Bool {
        let usesGroups = usesGroups
        switch selection {
        case .all: return { _ in true }
        case .named(let names):
            return { names.contains($0) || (usesGroups && $0 == Self.offsetsTopic) }
        case .matching(let text):
            do {
                let pattern = try TopicPattern(text)
                return { pattern.matches($0.text) || (usesGroups && $0 == Self.offsetsTopic) }
            } catch {
                return { _ in true }
            }
        }
    }

    private static func isLiteral(_ name: String) -> Bool {
        !name.isEmpty
            && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
    }
}
