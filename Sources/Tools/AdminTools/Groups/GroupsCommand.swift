internal import ClientRuntime
internal import Model
internal import TextFormats
package import ToolKit

/// The `kafka-groups` tool, which lists groups of all types.
package enum GroupsCommand: Tool {
    package static let name = "groups"
    package static let summary = "List groups of all types."
    package static let flags = [
        Flag.bootstrapServer, Flag.commandConfig, Flag.timeout,
        Flag("list", "List groups."),
        Flag.json(with: "--list"),
        Flag(
            "group-type", .value("type"),
            "Only groups of this type: classic, consumer, share, streams."),
        Flag("protocol", .value("protocol"), "Only groups with this protocol type."),
        Flag("consumer", "Only consumer groups."),
        Flag("share", "Only share groups."),
        Flag("streams", "Only streams groups."),
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        guard arguments.has("list") else {
            throw .usage("Command must include exactly one action: --list")
        }
        try arguments.checkMutuallyExclusive("consumer", "share")
        try arguments.checkMutuallyExclusive("consumer", "streams")
        try arguments.checkMutuallyExclusive("share", "streams")
        for kind in ["consumer", "share", "streams"] {
            try arguments.checkMutuallyExclusive(kind, "group-type")
            try arguments.checkMutuallyExclusive(kind, "protocol")
        }
        let type = try type(arguments)
        let admin = try await host.admin(arguments)
        let groups = try await requireSuccess(await admin.listGroups())
        await admin.close()
        let wanted = groups.filter { group in
            if let type, group.type.lowercased() != type { return false }
            if let proto = arguments.identifier("protocol"), group.protocolType != proto {
                return false
            }
            return !arguments.has("consumer") || GroupKind.isConsumerGroup(group)
        }
        if arguments.isJSON {
            host.output.json(["groups": wanted])
        } else {
            for line in table(wanted) { host.output.line(line) }
        }
        return ExitCode.success
    }

    private static func type(_ arguments: Arguments) throws(ToolFailure) -> String? {
        if arguments.has("share") { return "share" }
        if arguments.has("streams") { return "streams" }
        guard let text = arguments.value("group-type")?.lowercased() else { return nil }
        let types = GroupListing.types
        guard types.contains(where: { $0.lowercased() == text }) else {
            throw .usage(
                "Invalid types list '\(text)'. Valid types are: \(types.joined(separator: ", "))")
        }
        return text
    }

    /// Formats the groups as three columns of equal width. As in Kafka, each row but the header ends with a space.
    static func table(_ groups: [GroupListing]) -> [String] {
        let rows = groups.map { [$0.id.text, $0.type, $0.protocolType.text] }
        let width = TextTable.width(rows.flatMap { $0 }, least: 20)
        let widths = [width, width, width]
        return TextTable.lines([["GROUP", "TYPE", "PROTOCOL"]], widths: widths)
            + TextTable.lines(rows, widths: widths).map { $0 + " " }
    }
}
