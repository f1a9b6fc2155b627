internal import Client
internal import Model

/// The `--delete` action that the group tools share. Its messages match Kafka's.
struct GroupDeletion {
    /// `consumer`, `share` or `streams`.
    let kind: String
    let host: ToolHost

    typealias Refusal = (group: Identifier, reason: String)

    /// Splits the group IDs into deletable and rejected ones, without duplicates. A group is deletable if it has the
    /// expected type and no members.
    func sorted(
        _ names: [Identifier], known: [GroupListing]
    ) -> (doomed: [Identifier], refused: [Refusal]) {
        var seen: Set<Identifier> = []
        var doomed: [Identifier] = []
        var refused: [Refusal] = []
        for name in names where seen.insert(name).inserted {
            guard let group = known.first(where: { $0.id == name }) else {
                let unknown = kind == "streams" ? "does not exist or is not" : "is not"
                refused.append((name, "Group '\(name)' \(unknown) a \(kind) group."))
                continue
            }
            guard group.state == "Empty" || group.state.isEmpty else {
                refused.append((name, "\(kind.capitalized) group '\(name)' is not EMPTY."))
                continue
            }
            doomed.append(name)
        }
        return (doomed, refused)
    }

    /// Deletes the groups and prints the outcome. Returns the deleted groups and the exit code.
    func run(
        _ names: [Identifier], refused: [Refusal] = [], _ admin: Admin
    ) async -> (gone: [Identifier], code: Int32) {
        var failed = refused
        var gone: [Identifier] = []
        for result in await admin.deleteGroups(names) {
            if let failure = result.failure {
                failed.append((result.id, failure.description))
            } else {
                gone.append(result.id)
            }
        }
        let list = gone.map { "'\($0)'" }.joined(separator: ", ")
        guard !failed.isEmpty else {
            host.output.line("Deletion of requested \(kind) groups (\(list)) was successful.")
            return (gone, ExitCode.success)
        }
        host.output.line("\nError: Deletion of some \(kind) groups failed:")
        for (group, reason) in failed {
            host.output.line("* Group '\(group)' could not be deleted due to: \(reason)")
        }
        if !gone.isEmpty {
            host.output.line("\nThese \(kind) groups were deleted successfully: \(list)")
        }
        return (gone, ExitCode.failure)
    }
}

extension String {
    /// The string with its first letter in upper case.
    fileprivate var capitalized: String { prefix(1).uppercased() + dropFirst() }
}
