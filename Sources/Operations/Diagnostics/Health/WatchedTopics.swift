package import Model

/// The topics whose partitions a `ClusterProbe` checks.
package struct WatchedTopics: Hashable, Sendable {
    package enum Selection: Hashable, Sendable {
        case named([Identifier])
        /// The topics that match a regular expression.
        case matching(String)
        case all
    }

    static let offsetsTopic: Identifier = "__consumer_offsets"

    package static let none = WatchedTopics(selection: .named([]))
    package static let all = WatchedTopics(selection: .all)

    let selection: Selection
    /// True if the command needs a group coordinator, and therefore the offsets topic.
    let usesGroups: Bool

    package init(selection: Selection, usesGroups: Bool = false) {
        (self.selection, self.usesGroups) = (selection, usesGroups)
    }

    /// Returns a predicate over topic names. An invalid regular expression selects every topic.
    func makeTopicNameFilter() -> (Identifier) -> Bool {
        let usesGroups = usesGroups
        switch selection {
        case .all: return { _ in true }
        case .named(let names):
            return { names.contains($0) || (usesGroups && $0 == Self.offsetsTopic) }
        case .matching(let text):
            do {
                let pattern = try Regex(text)
                return { name in
                    if usesGroups, name == Self.offsetsTopic { return true }
                    do { return try pattern.wholeMatch(in: name.text) != nil } catch {
                        return false
                    }
                }
            } catch {
                return { _ in true }
            }
        }
    }
}
