internal import ClientRuntime
internal import Model
internal import TextFormats
package import ToolKit
internal import Wire

/// The `kafka-delete-records` tool, which deletes the records before a given offset in each partition.
package enum DeleteRecordsCommand: Tool {
    package static let name = "delete-records"
    package static let summary = "Delete the records before a given offset in each partition."
    package static let flags = [
        Flag.bootstrapServer, Flag.commandConfig, Flag.zookeeper,
        Flag(
            "offset-json-file", .value("file"),
            "Offsets as {\"partitions\":[{\"topic\":\"t\",\"partition\":0,\"offset\":5}]}; -1 means "
                + "the high watermark.", isRequired: true),
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let path = try arguments.required("offset-json-file")
        let wanted = try offsets(try host.text(ofFile: path), of: path)
        let admin = try await host.admin(arguments)
        host.output.line("Executing records delete operation")
        let results = try await requireSuccess(await admin.deleteRecords(wanted))
        await admin.close()
        host.output.line("Records delete operation completed:")
        for (partition, result) in results {
            switch result {
            case .success(let low):
                host.output.line("partition: \(partition)\tlow_watermark: \(low.rawValue)")
            case .failure(let error):
                host.output.line("partition: \(partition)\terror: \(error.description)")
            }
        }
        return ExitCode.success
    }

    /// Parses the `--offset-json-file` content and returns its partitions and offsets in file order.
    static func offsets(
        _ text: String, of path: String
    ) throws(ToolFailure) -> [(partition: TopicPartition, before: Offset)] {
        let json: JSONValue
        do { json = try JSONValue(parsing: text) } catch { throw .failed("\(path): \(error)") }
        if let version = json["version"], version.number?.int64 != 1 {
            throw .failed(
                "\(path): Not supported version field value \(version.number?.int64 ?? -1)")
        }
        guard let list = json["partitions"]?.array else {
            throw .failed("\(path): Missing partitions field")
        }
        var found: [(partition: TopicPartition, before: Offset)] = []
        for entry in list {
            guard let topic = entry["topic"]?.string,
                let number = entry["partition"]?.number?.int64.flatMap({ Int32(exactly: $0) }),
                let offset = entry["offset"]?.number?.int64, offset >= -1
            else {
                throw .failed(
                    "\(path): each entry needs \"topic\", \"partition\" and \"offset\"")
            }
            let partition = TopicPartition(Identifier(topic), number)
            guard !found.contains(where: { $0.partition == partition }) else {
                throw .failed(
                    "Offset json file contains duplicate topic partitions: \(partition)")
            }
            found.append((partition, Offset(offset)))
        }
        return found
    }
}
