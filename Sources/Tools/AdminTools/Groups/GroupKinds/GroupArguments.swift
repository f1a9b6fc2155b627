internal import ToolKit

/// Argument validation that the group tools share. The error messages match Kafka's.
extension Arguments {
    /// Returns the value of `--timeout`, which limits the wait for the cluster. The default is 30 seconds.
    func groupTimeout() throws(ToolFailure) -> Duration {
        .milliseconds(try number("timeout", in: 1...Int64(Int32.max)) ?? 30_000)
    }

    /// Checks that `--group` and `--all-groups` are not combined, and that no group ID is empty.
    func checkGroups() throws(ToolFailure) {
        try checkMutuallyExclusive("group", "all-groups")
        // An empty group ID is invalid. Dropping it could leave no groups, and the tool would print nothing.
        guard !values("group").contains("") else {
            throw .failed("Error: The configured groupId is invalid.")
        }
    }

    /// Checks that `--describe` has a group selection and at most one of `--members`, `--offsets` and `--state`.
    func checkDescribeOptions() throws(ToolFailure) {
        try requireGroups(for: "describe")
        guard ["members", "offsets", "state"].filter(has).count < 2 else {
            throw .usage(
                "Option [describe] takes at most one of these options: [members], [offsets], "
                    + "[state]")
        }
        guard values("state").isEmpty else {
            throw .usage("Option [describe] does not take a value for [state]")
        }
    }

    /// Parses a flag's comma-separated list, ignoring case, and returns the values as `known` spells them. Throws a
    /// usage error for an unknown value.
    func choices(_ flag: String, among known: [String]) throws(ToolFailure) -> [String] {
        guard let text = value(flag), !text.isEmpty else { return [] }
        return try text.split(separator: ",").map { part throws(ToolFailure) in
            let word = part.drop { $0 == " " }.lowercased()
            guard let name = known.first(where: { $0.lowercased() == word }) else {
                throw .usage(
                    "Invalid \(flag) list '\(text)'. Valid \(flag)s are: "
                        + known.joined(separator: ", "))
            }
            return name
        }
    }

    /// Checks that `--reset-offsets` has exactly one of `--dry-run` and `--execute`.
    func checkDryRunOrExecute() throws(ToolFailure) {
        guard has("dry-run") != has("execute") else {
            throw .usage(
                has("execute")
                    ? "Option [reset-offsets] only accepts one of [execute] and [dry-run]"
                    : "Option [reset-offsets] takes the option: [execute] or [dry-run]")
        }
    }

    func requireGroups(for action: String) throws(ToolFailure) {
        guard has("group") || has("all-groups") else {
            throw .usage("Option [\(action)] takes one of these options: [all-groups], [group]")
        }
    }
}
