internal import Configuration
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Platform
internal import Ports
internal import ToolKit

/// The `storage convert-message-format` command, which converts the legacy messages in the logs of a stopped node to
/// record batches. The command verifies all logs before its first change, and handles each log independently.
struct ConvertMessageFormatCommand {
    private typealias Log = (path: String, directory: LogDirectory)

    let node: NodeConfiguration
    let arguments: Arguments
    let host: ToolContext

    func run() throws(ToolFailure) -> Int32 {
        try NodeUser.checkMatchesCommand(in: node.directories, on: host.fileSystem)
        var directories: [LogDirectory] = []
        defer { for directory in directories { directory.release() } }
        for path in node.logDirectories { directories.append(try lock(path)) }
        var problems: [String] = []
        var plans: [(path: String, plan: LogConversion.Plan)] = []
        let logs = try selectedLogs(in: directories)
        host.output.progress(["Searching \(logs.count) logs for message formats v0 and v1."])
        for log in logs {
            do throws(LogError) {
                guard let plan = try conversion(of: log.path).plan() else { continue }
                if let problem = try journalProblem(of: log) {
                    problems.append(problem)
                    continue
                }
                plans.append((log.path, plan))
                host.output.progress([
                    "\(log.path): \(plan.messageCount) messages in \(plan.segments.count) segments need conversion. "
                        + "These segments have \(plan.oldBytes) bytes now, and will have \(plan.newBytes) bytes."
                ])
            } catch {
                problems.append("\(log.path) was not changed. \(Self.explanation(of: error))")
            }
        }
        if plans.isEmpty {
            if problems.isEmpty {
                host.output.line("No log needs conversion. Nothing was changed.")
            }
        } else if arguments.has("dry-run") {
            host.output.line("This is a dry run. Nothing was changed.")
        } else {
            host.output.progress([
                "A topic whose logs grow beyond its retention.bytes loses its oldest segments."
            ])
            if !arguments.has("yes") { try host.confirm("convert these logs") }
            problems += plans.compactMap { convert($0.path, $0.plan) }
        }
        guard problems.isEmpty else { throw .failed(problems.joined(separator: " ")) }
        return ExitCode.success
    }

    private func lock(_ path: String) throws(ToolFailure) -> LogDirectory {
        do throws(LogError) {
            _ = try node.directoryID(of: path, on: host.fileSystem)
            return try LogDirectory(path, on: host.fileSystem)
        } catch .file(let cause) where cause.kind == .locked {
            throw .failed(
                "\(path) is in use by a running node. Stop that node first. Nothing was changed.")
        } catch {
            throw .failed("\(LogDirectory.errorMessage(for: error, at: path)) Nothing was changed.")
        }
    }

    /// Returns the logs and future logs of the partitions that `--partition` names, or of all partitions.
    private func selectedLogs(in directories: [LogDirectory]) throws(ToolFailure) -> [Log] {
        let names = arguments.values("partition")
        var (logs, missing) = ([Log](), Set(names))
        for directory in directories {
            do throws(LogError) {
                for (partition, path) in try LogDirectory.logs(
                    in: directory.path, on: host.fileSystem)
                where names.isEmpty || names.contains(partition.description) {
                    logs.append((path, directory))
                    missing.remove(partition.description)
                }
            } catch {
                throw .failed(LogDirectory.errorMessage(for: error, at: directory.path))
            }
        }
        if let name = missing.min() {
            throw .failed("This node has no log of \(name). Nothing was changed.")
        }
        return logs
    }

    private func conversion(of path: String) -> LogConversion {
        LogConversion(in: path, on: host.fileSystem) { [host] source, target throws(FileError) in
            try host.fileSystem.copyModificationTime(from: source, to: target)
        }
    }

    /// Returns a message if the journal may have batches of the log, whose byte positions a conversion would change.
    private func journalProblem(of log: Log) throws(LogError) -> String? {
        guard log.directory.kafkaGuard.exists,
            try ReadOnlyLog(in: log.path, on: host.fileSystem).hasManifest
        else { return nil }
        return "\(log.path) was not changed, because the journal may have some of its records. Run "
            + "`martlet storage replay-journal` first."
    }

    /// Converts one log. Returns the reason if the conversion has failed.
    private func convert(_ path: String, _ plan: LogConversion.Plan) -> String? {
        do throws(LogError) {
            try conversion(of: path).run(plan) { offset in
                host.output.progress(["\(path): replaced \(SegmentFileName(offset, .log))."])
            }
            host.output.progress(["\(path): converted."])
            return nil
        } catch {
            return "\(path) is not completely converted, but has all its records. "
                + Self.explanation(of: error)
        }
    }

    private static func explanation(of error: LogError) -> String {
        if case .corruptFile = error {
            return
                "\(error). If Kafka has crashed, start it and stop it with SIGTERM. Otherwise, let Kafka copy "
                + "the partition from another replica, or remove the segment with kafka-delete-records.sh. Then "
                + "run this command again."
        }
        if case .file(let cause) = error, cause.kind == .noSpace {
            return
                "The disk is full (\(cause.reason)). Free disk space, and run this command again."
        }
        return "\(error). Correct the cause, and run this command again."
    }
}
