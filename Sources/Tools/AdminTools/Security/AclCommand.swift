internal import ClientRuntime
internal import Model
internal import TextFormats
package import ToolKit

/// The `kafka-acls` tool, which adds, removes and lists ACLs (Kafka's `AclCommand`).
package enum AclCommand: Tool {
    package static let name = "acls"
    package static let summary = "Add, remove or list ACLs."
    package static let flags =
        [
            Flag.bootstrapServer, Flag.bootstrapController, Flag.commandConfig,
            Flag("add", "Add ACLs."),
            Flag("remove", "Remove ACLs."),
            Flag("list", "List the ACLs of the given resources, or all ACLs."),
            Flag.json(with: "--list"),
        ] + resources + [
            Flag(
                "resource-pattern-type", .value("ANY|MATCH|LITERAL|PREFIXED"),
                "How resource names match. ANY and MATCH apply only to --list and --remove. Default: LITERAL."
            ),
            Flag("operation", .values("name"), "The operation to allow or deny. Default: All."),
            Flag(
                "allow-principal", .values("User:name"),
                "The principal to allow. User:* matches all users."),
            Flag("deny-principal", .values("User:name"), "The principal to deny."),
            Flag(
                "principal", .values("User:name"),
                "With --list: show only the ACLs of this principal."),
            Flag(
                "allow-host", .values("address"),
                "The IP address or CIDR range to allow, such as 10.0.0.0/8. Default: *."
            ),
            Flag(
                "deny-host", .values("address"), "The IP address or CIDR range to deny. Default: *."
            ),
            Flag(
                "producer",
                "Select the ACLs that a producer needs on --topic and --transactional-id."),
            Flag("idempotent", "With --producer: include IdempotentWrite on the cluster."),
            Flag("consumer", "Select the ACLs that a consumer needs on --topic and --group."),
            Flag("force", "Remove ACLs without a confirmation prompt."),
        ]

    private static let resources = [
        Flag("topic", .values("name"), "A topic resource. * matches all topics."),
        Flag("group", .values("name"), "A group resource. * matches all groups."),
        Flag("cluster", "The cluster resource."),
        Flag("transactional-id", .values("id"), "A transactional id resource. * matches all ids."),
        Flag("delegation-token", .values("id"), "A delegation token resource."),
        Flag(
            "user-principal", .values("name"),
            "A user resource, for operations on that user's delegation tokens."),
    ]

    package static func run(_ arguments: Arguments, on host: ToolContext) async throws(ToolFailure)
        -> Int32
    {
        let action = try arguments.exactlyOne(of: ["add", "list", "remove"])
        let request = try AclCommandOptions(arguments, action)
        let plan = request.resourceAcls
        if action == "remove", !arguments.has("force") {
            for part in plan where !confirmRemoval(part, host) { return ExitCode.success }
        }
        let admin = try await host.admin(arguments)
        do throws(ToolFailure) {
            switch action {
            case "add": try await add(plan, admin, host.output)
            case "remove": try await remove(plan, admin)
            default: try await list(request, admin, host.output, isJSON: arguments.isJSON)
            }
        } catch {
            await admin.close()
            guard case .failed(let reason) = error else { throw error }
            host.output.failure(
                "Error while executing ACL command: \(reason)", isJSON: arguments.isJSON)
            throw .exit(ExitCode.failure)
        }
        await admin.close()
        return ExitCode.success
    }

    private static func add(
        _ plan: [AclCommandOptions.ResourceAcls], _ admin: Admin, _ output: ToolOutput
    ) async throws(ToolFailure) {
        for part in plan {
            let existing = try await mapClientError { () async throws(ClientError) in
                Set(try await admin.describeAcls(part.resourceFilter))
            }
            for rule in part.rules where existing.contains(rule) {
                output.line(
                    "Acl (pattern=\(part.resource.text), entry=\(rule.text)) already exists.")
            }
            let added = part.rules.filter { !existing.contains($0) }
            guard !added.isEmpty else { continue }
            output.line("Adding ACLs for resource `\(part.resource.text)`: ")
            for line in lines(ofEntries: added) { output.line(line) }
            output.line("")
            try await requireSuccess(await admin.createAcls(added))
        }
    }

    /// Formats the ACLs of one resource as `--add` and `--remove` print them. Kafka starts the list with a space.
    private static func lines(ofEntries rules: [AclBinding]) -> [String] {
        rules.enumerated().map { "\($0 == 0 ? " " : "")\t\($1.text)" }
    }

    private static func remove(
        _ plan: [AclCommandOptions.ResourceAcls], _ admin: Admin
    ) async throws(ToolFailure) {
        for part in plan {
            // Delete the ACLs in one request, because one of them may authorize this client to delete the others.
            _ = try await requireSuccess(await admin.deleteAcls(part.filters))
        }
    }

    private static func confirmRemoval(_ part: AclCommandOptions.ResourceAcls, _ host: ToolContext)
        -> Bool
    {
        let resource = part.resource.text
        if part.rules.isEmpty {
            host.output.line(
                "Are you sure you want to delete all ACLs for resource filter `\(resource)`? (y/n)")
        } else {
            host.output.line("Are you sure you want to remove ACLs: ")
            for line in lines(ofEntries: part.rules) { host.output.line(line) }
            host.output.line(" from resource filter `\(resource)`? (y/n)")
        }
        host.output.flush()
        return readLine().map { ["y", "yes"].contains($0.lowercased()) } ?? false
    }

    private static func list(
        _ request: AclCommandOptions, _ admin: Admin, _ output: ToolOutput, isJSON: Bool
    ) async throws(ToolFailure) {
        var found: Set<AclBinding> = []
        for filter in request.listFilters {
            let rules = try await requireSuccess(await admin.describeAcls(filter))
            found.formUnion(rules)
        }
        if isJSON {
            let acls = found.filter {
                request.principals.isEmpty || request.principals.contains($0.principal)
            }
            .sorted { ($0.resource, $0.text) < ($1.resource, $1.text) }
            output.json(["acls": acls])
            return
        }
        guard !request.principals.isEmpty else {
            for line in lines(found) { output.line(line) }
            return
        }
        for principal in request.principals {
            output.line("ACLs for principal `\(principal)`")
            for line in lines(found.filter { $0.principal == principal }) { output.line(line) }
        }
    }

    /// Formats ACLs as `--list` prints them, grouped by resource.
    static func lines(_ rules: Set<AclBinding>) -> [String] {
        var lines: [String] = []
        let byResource = Dictionary(grouping: rules, by: \.resource)
        for (resource, rules) in byResource.sorted(by: { $0.key < $1.key }) {
            lines.append("Current ACLs for resource `\(resource.text)`:")
            lines += rules.map { "\t\($0.text)" }.sorted()
            lines.append("")
        }
        return lines
    }
}
