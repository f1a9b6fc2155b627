internal import Bytes
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Platform
internal import Ports
package import ToolKit

/// The `kafka-dump-log` tool, which prints log segments, indexes and snapshots (Kafka's `DumpLogSegments`).
package enum DumpLogSegments: Tool {
    package static let name = "dump-log"
    package static let summary = "Print the contents of log segments, indexes and snapshots."
    package static let flags = [
        Flag("files", .value("a,b,..."), "The files to dump.", isRequired: true),
        Flag("print-data-log", "Show keys and values."),
        Flag("deep-iteration", "Show each record, not only the batches."),
        Flag("cluster-metadata-decoder", "Show the metadata log's records."),
        Flag("offsets-decoder", "Show the records of __consumer_offsets."),
        Flag("transaction-log-decoder", "Show the records of __transaction_state."),
        Flag("share-group-state-decoder", "Show the records of __share_group_state."),
        Flag("remote-log-metadata-decoder", "Show the records of __remote_log_metadata."),
        Flag("skip-record-metadata", "With --print-data-log: show only keys and values."),
        Flag("index-sanity-check", "Only run a sanity check on the index files."),
        Flag("verify-index-only", "Only check index files against the log."),
        Flag("max-bytes", .value("number"), "The maximum bytes to read from each log file."),
        Flag("max-message-size", .value("number"), "The maximum batch size to read."),
        Flag("value-decoder-class", .value("class"), "Ignored. Bytes are printed as text."),
        Flag("key-decoder-class", .value("class"), "Ignored. Bytes are printed as text."),
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let options = try LogDump.Options(arguments)
        var problems: [String] = []
        for path in try arguments.required("files").split(separator: ",").map(String.init) {
            host.output.line("Dumping \(path)")
            let file = try open(path, host)
            defer { file.close() }
            do {
                switch kind(of: path) {
                case "log", "checkpoint":
                    var dump = LogDump(file, path: path, options: options, output: host.output)
                    try dump.run()
                    problems += try dump.problems + journalWarnings(for: path, host)
                case "index", "timeindex":
                    var dump = IndexDump(file, path: path, options: options, host: host)
                    try dump.run()
                    problems += dump.problems
                case "txnindex":
                    try TransactionStateDump.transactions(file, output: host.output)
                case "snapshot":
                    try TransactionStateDump.producers(file, output: host.output)
                default:
                    host.output.error("Ignoring unknown file \(path)")
                }
            } catch {
                throw .failed("\(path): \(error.reason)")
            }
        }
        for problem in problems { host.output.error(problem) }
        return ExitCode.success
    }

    /// Returns a warning if `path` is a segment of a node that has not stopped cleanly. Such a segment may lack the
    /// newest records, which are then only in the node's journal.
    private static func journalWarnings(for path: String, _ host: ToolContext) throws(FileError)
        -> [String]
    {
        let log = PathName.parent(of: absolute(path))
        let directory = PathName.parent(of: log)
        guard !log.hasSuffix(TopicPartition.metadata.description),
            KafkaGuard(in: directory, on: host.fileSystem).exists,
            try !LinuxDirectoryLock.isHeld(on: directory)
        else { return [] }
        return [
            "Warning: the node has not stopped cleanly, so \(path) can lack records that are only in the journal. "
                + "Start the node, or run `martlet storage replay-journal`, to write these records to the segments."
        ]
    }

    private static func open(
        _ path: String, _ host: ToolContext
    ) throws(ToolFailure) -> any File {
        do { return try host.fileSystem.open(path, .read) } catch {
            throw .failed("\(path): \(error.reason)")
        }
    }

    /// Returns the absolute path that problem reports show, or `path` if the working directory is unknown.
    static func absolute(_ path: String) -> String {
        guard !path.hasPrefix("/") else { return path }
        do { return try HostProcess.workingDirectory() + "/" + path } catch { return path }
    }

    private static func kind(of path: String) -> String {
        path.split(separator: ".").last.map(String.init) ?? ""
    }
}
