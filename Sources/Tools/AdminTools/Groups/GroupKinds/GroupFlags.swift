internal import ToolKit

/// The flags that the `consumer-groups`, `share-groups` and `streams-groups` tools share.
package enum GroupFlags {
    static let timeout = Flag(
        "timeout", .value("ms"), "How long to wait for the cluster. Default: 30000.")
    static let describe = Flag("describe", "Describe groups, including offsets and lag.")
    static let delete = Flag("delete", "Delete groups that have no members.")
    static let resetOffsets = Flag(
        "reset-offsets", "Reset the offsets of groups that have no members.")
    static let group = Flag("group", .values("id"), "A group id. Repeatable.")
    static let offsets = Flag(
        "offsets", "With --describe: show offsets and lag. This is the default view.")
    static let members = Flag("members", "With --describe: show the members and their assignments.")
    static let state = Flag(
        "state", .optional("states"),
        "With --describe: show the group state. With --list: show states, or filter by them."
    )
    static let verbose = Flag("verbose", "With --describe: show more columns.")
    /// The `--dry-run` flag of the tools for which a dry run is not the default.
    static let dryRun = Flag("dry-run", "Show the new offsets without applying them.")
}
