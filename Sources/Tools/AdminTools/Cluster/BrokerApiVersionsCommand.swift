internal import ClientRuntime
internal import Model
internal import TextFormats
package import ToolKit
internal import Wire

/// The `kafka-broker-api-versions` tool, which lists the API versions that each node supports and the version that this
/// client would use.
package enum BrokerApiVersionsCommand: Tool {
    package static let name = "broker-api-versions"
    package static let summary = "List the API versions that each broker supports."
    package static let flags = [
        Flag.bootstrapServer, Flag.bootstrapController, Flag.commandConfig, Flag.zookeeper,
        Flag.timeout, Flag.json(),
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let admin = try await host.admin(arguments)
        let cluster = try await requireSuccess(await admin.describeCluster())
        var allSucceeded = true
        var nodes: [JSONValue] = []
        for node in cluster.nodes {
            let head =
                "\(node.address) (id: \(node.id.rawValue) rack: \(node.rack ?? "null") "
                + "isFenced: \(node.isFenced)) -> "
            do {
                let versions = try await admin.apiVersions(of: node.id)
                if arguments.isJSON {
                    nodes.append(json(node, versions))
                    continue
                }
                host.output.line(head + "(")
                let lines = lines(versions, isController: arguments.has("bootstrap-controller"))
                host.output.line(lines.joined(separator: ",\n"))
                host.output.line(")")
            } catch {
                host.output.failure(head + "ERROR: \(error.description)", isJSON: arguments.isJSON)
                nodes.append(json(node, nil))
                allSucceeded = false
            }
        }
        await admin.close()
        if arguments.isJSON { host.output.json(["nodes": nodes]) }
        return arguments.exitCode(allSucceeded: allSucceeded)
    }

    /// Returns a node and its supported API versions as `--json` prints them. `versions` is nil if the request to the
    /// node failed.
    private static func json(_ node: NodeDescription, _ versions: NodeApiVersions?)
        -> JSONValue
    {
        let apis = versions?.entries.sorted { $0.key < $1.key }.map { entry -> JSONValue in
            let apiInfo = ApiKey(rawValue: entry.key).descriptor
            var usable: Int16?
            if let ours = apiInfo?.stableVersions, ours.upperBound >= entry.min,
                ours.lowerBound <= entry.max
            {
                usable = min(ours.upperBound, entry.max)
            }
            return [
                "apiKey": entry.key, "name": apiInfo?.name, "minVersion": entry.min,
                "maxVersion": entry.max, "usableVersion": usable,
            ]
        }
        return node.jsonValue.merging(["rack": node.rack, "isFenced": node.isFenced, "apis": apis])
    }

    /// Returns one line per API, sorted by API key. APIs that only the client supports are marked `UNSUPPORTED`.
    static func lines(_ versions: NodeApiVersions, isController: Bool) -> [String] {
        let offered = versions.entries.sorted { $0.key < $1.key }
        var lines: [(key: Int16, text: String)] = offered.map { entry in
            (entry.key, line(entry))
        }
        for apiInfo in ApiKey.all where isController ? apiInfo.isOnControllers : apiInfo.isOnBrokers
        {
            guard !apiInfo.key.isPrivate,
                !offered.contains(where: { $0.key == apiInfo.key.rawValue })
            else { continue }
            lines.append(
                (apiInfo.key.rawValue, "\t\(apiInfo.name)(\(apiInfo.key.rawValue)): UNSUPPORTED"))
        }
        return lines.sorted { $0.key < $1.key }.map(\.text)
    }

    private static func line(_ entry: NodeApiVersions.Entry) -> String {
        let range = entry.min == entry.max ? "\(entry.min)" : "\(entry.min) to \(entry.max)"
        guard let apiInfo = ApiKey(rawValue: entry.key).descriptor else {
            return "\tUNKNOWN(\(entry.key)): \(range)"
        }
        let ours = apiInfo.stableVersions
        let usable =
            if ours.upperBound < entry.min {
                "unusable: node too new"
            } else if ours.lowerBound > entry.max {
                "unusable: node too old"
            } else {
                "usable: \(min(ours.upperBound, entry.max))"
            }
        return "\t\(apiInfo.name)(\(entry.key)): \(range) [\(usable)]"
    }
}
