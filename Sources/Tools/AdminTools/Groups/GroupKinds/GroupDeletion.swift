internal import ClientRuntime
internal import Model
internal import ToolKit

/// The `--delete` action that the group tools share. Its messages match Kafka's.
struct GroupDeletion {
    let kind: GroupKind
    let host: ToolContext

    typealias Rejection = (group: Identifier, reason: String)

    /// Splits the group IDs into deletable and rejected ones, without duplicates. A group is deletable if it has the
    /// expected type and no members.
    func classify(
        _ names: [Identifier], known: [GroupListing]
    ) -> (deletable: [Identifier], rejected: [Rejection]) {
        var seen: Set<Identifier> = []
        var deletable: [Identifier] = []
        var rejected: [Rejection] = []
        let listings = Dictionary(known.map { ($0.id, $0) }) { first, _ in first }
        for name in names where seen.insert(name).inserted {
            guard let group = listings[name] else {
                let unknown = kind == .streams ? "does not exist or is not" : "is not"
                rejected.append((name, "Group '\(name)' \(unknown) a \(kind.rawValue) group."))
                continue
            }
            guard group.state == "Empty" || group.state.isEmpty else {
                rejected.append(
                    (name, "\(kind.rawValue.capitalized) group '\(name)' is not EMPTY."))
                continue
            }
            deletable.append(name)
        }
        return (deletable, rejected)
    }

    /// Lists the cluster's groups and classifies those that `--group` or `--all-groups` selects.
    func classifySelectedGroups(
        _ arguments: Arguments, _ admin: Admin
    ) async throws(ToolFailure) -> (deletable: [Identifier], rejected: [Rejection]) {
        let known = try await kind.list(admin)
        let names = arguments.has("all-groups") ? known.map(\.id) : arguments.identifiers("group")
        return classify(names, known: known)
    }

    /// Deletes the groups and prints the outcome. Returns the deleted groups.
    @discardableResult
    func run(
        _ names: [Identifier], rejected: [Rejection] = [], _ admin: Admin
    ) async -> [Identifier] {
        var failed = rejected
        var deleted: [Identifier] = []
        for result in await admin.deleteGroups(names) {
            if let failure = result.failure {
                failed.append((result.id, failure.description))
            } else {
                deleted.append(result.id)
            }
        }
        let list = deleted.map { "'\($0)'" }.joined(separator: ", ")
        guard !failed.isEmpty else {
            host.output.line(
                "Deletion of requested \(kind.rawValue) groups (\(list)) was successful.")
            return deleted
        }
        host.output.line("\nError: Deletion of some \(kind.rawValue) groups failed:")
        for (group, reason) in failed {
            host.output.line("* Group '\(group)' could not be deleted due to: \(reason)")
        }
        if !deleted.isEmpty {
            host.output.line("\nThese \(kind.rawValue) groups were deleted successfully: \(list)")
        }
        return deleted
    }
}

extension String {
    /// The string with its first letter in upper case.
    fileprivate var capitalized: String { prefix(1).uppercased() + dropFirst() }
}
