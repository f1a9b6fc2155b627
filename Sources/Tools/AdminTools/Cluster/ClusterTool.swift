internal import ClientRuntime
internal import Model
internal import TextFormats
package import ToolKit

/// The `kafka-cluster` tool, which prints the cluster ID, lists nodes and unregisters decommissioned nodes. Martlet
/// adds subcommands that move replicas between brokers.
package enum ClusterTool: Tool {
    package static let name = "cluster"
    package static let summary = "List, drain, decommission or rebalance the nodes."
    package static let synopsis =
        "(cluster-id | unregister | unregister-controller | list-endpoints | api-versions | drain"
        + " | decommission | rebalance | balancer-status)"
    package static let maxPositionals = 1
    package static let lastValueWins = true
    package static let flags =
        [
            Flag.bootstrapServerFlag(letter: "b"),
            Flag(
                "bootstrap-controller", .value("host:port,..."),
                "Controllers to connect to, instead of brokers.", letter: "C"),
            Flag(
                "command-config", .value("file"), "A file of client properties.", letter: "c",
                aliases: ["config"]),
            Flag.json(
                with: "cluster-id", "list-endpoints", "api-versions", "drain", "decommission",
                "rebalance", "balancer-status"),
            Flag(
                "id", .value("id"),
                "The node to unregister, or a comma-separated list of brokers to drain or decommission.",
                letter: "i"),
            Flag("include-fenced-brokers", "With list-endpoints: include fenced brokers."),
            Flag(
                "force",
                "With drain or decommission: proceed even if racks are lost or some replicas cannot move."
            ),
        ] + BalancerCommand.flags(with: "drain, decommission or rebalance")

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let word = arguments.positionals.first
        let isOperation = word.map(BalancerSubcommands.operations.contains) == true
        if !isOperation,
            let flag = (BalancerCommand.flagNames + ["force"]).first(where: arguments.has)
        {
            throw .usage("Option --\(flag) can only be used with drain, decommission or rebalance.")
        }
        if let word, isOperation || word == BalancerSubcommands.status {
            try await BalancerSubcommands.run(word, arguments, on: host)
            return ExitCode.success
        }
        var unregistered: BrokerID?
        switch word {
        case "cluster-id", "list-endpoints", "api-versions": break
        case "unregister", "unregister-controller":
            guard let id = try arguments.number("id", in: 0...Int64(Int32.max)) else {
                throw .usage("argument --id/-i is required")
            }
            unregistered = BrokerID(Int32(id))
        default: throw invalidSubcommand(word)
        }
        if word == "api-versions" {
            return try await BrokerApiVersionsCommand.run(arguments, on: host)
        }
        let isController = arguments.has("bootstrap-controller")
        let isWithFenced = arguments.has("include-fenced-brokers")
        if isController, isWithFenced {
            throw .failed(
                "The option --include-fenced-brokers is only supported with --bootstrap-server option"
            )
        }
        let admin = try await host.admin(arguments)
        if let unregistered, word == "unregister-controller" {
            try await unregisterController(unregistered, admin, on: host)
        } else if let unregistered {
            try await requireSuccess(await admin.unregisterBroker(unregistered))
            host.output.line("Broker \(unregistered.rawValue) is no longer registered.")
        } else {
            let cluster = try await requireSuccess(
                await admin.describeCluster(includingFenced: isWithFenced))
            let lines: [String]
            if word == "cluster-id" {
                let document: JSONValue = ["clusterId": cluster.clusterID]
                lines = [arguments.isJSON ? document.rendered : "Cluster ID: \(cluster.clusterID)"]
            } else if arguments.isJSON {
                lines = [json(cluster.nodes, ofControllers: isController).rendered]
            } else {
                lines = endpoints(cluster.nodes, ofControllers: isController)
            }
            for line in lines { host.output.line(line) }
        }
        await admin.close()
        return ExitCode.success
    }

    /// Unregisters a controller. As in Kafka's tool, a cluster that does not support the operation is not an error.
    private static func unregisterController(
        _ id: BrokerID, _ admin: Admin, on host: ToolContext
    ) async throws(ToolFailure) {
        let line = try await mapClientError { () async throws(ClientError) -> String in
            do throws(ClientError) {
                try await admin.unregisterController(id)
                return "Controller \(id.rawValue) is no longer registered."
            } catch .rejected(.unsupportedVersion, _), .unsupportedVersion {
                return "The target cluster does not support the controller unregistration API."
            } catch {
                throw error
            }
        }
        host.output.line(line)
    }

    private static func json(_ nodes: [NodeDescription], ofControllers: Bool) -> JSONValue {
        let type = ofControllers ? "controller" : "broker"
        let described = nodes.map { node in
            node.jsonValue.merging([
                "rack": node.rack, "isFenced": node.isFenced, "endpointType": type,
            ])
        }
        return ["nodes": described]
    }

    /// Returns a table with one row per node. Controllers have no STATE column, because they are never fenced.
    static func endpoints(_ nodes: [NodeDescription], ofControllers: Bool) -> [String] {
        let hosts = TextTable.width(nodes.map(\.address.host), least: 0)
        let racks = nodes.compactMap(\.rack?.text.count).max() ?? 10
        var rows = [["ID", "HOST", "PORT", "RACK"] + (ofControllers ? [] : ["STATE"])]
        rows[0].append("ENDPOINT_TYPE")
        for node in nodes {
            var row = [
                "\(node.id.rawValue)", node.address.host, "\(node.address.port)",
                node.rack?.text ?? "null",
            ]
            if !ofControllers { row.append(node.isFenced ? "fenced" : "unfenced") }
            row.append(ofControllers ? "controller" : "broker")
            rows.append(row)
        }
        let widths = [10, hosts, 10, racks] + (ofControllers ? [] : [10]) + [15]
        return TextTable.lines(rows, widths: widths)
    }
}
