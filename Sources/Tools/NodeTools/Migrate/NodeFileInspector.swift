internal import Configuration
internal import Diagnostics
internal import Health
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Networking
internal import Platform
internal import Ports
internal import RemoteStorage
internal import TextFormats
internal import ToolKit

/// The part of `martlet migrate check` that reads a node's `server.properties`, key stores and log directories. It
/// changes no file and takes no lock, so Kafka may be running on the directories.
struct NodeFileInspector: Sendable {
    let host: ToolContext
    let path: String

    /// - Parameter clusterID: the ID of the running cluster, if it was inspected too.
    func findings(clusterID: String?) throws(ToolFailure) -> [HealthFinding] {
        let (properties, unresolved) = try readProperties()
        var findings: [HealthFinding] = []
        // The values of variables that could not be resolved are unknown, so they cannot be checked.
        var explained = Set(
            properties.keys.filter { unresolved != nil && properties[$0]?.contains("${") == true })
        for name in properties.keys where !explained.contains(name) {
            guard
                let finding = MigrationChecks.finding(
                    setting: name, value: properties[name], origin: path)
            else { continue }
            findings.append(finding)
            if finding.severity == .error { explained.insert(name) }
        }
        if let unresolved, !explained.contains(where: { $0.hasPrefix("config.providers.") }) {
            findings.append(unresolved)
        }
        if !findings.contains(where: { $0.check == "tiered-storage" }) {
            findings += tieredStorageFindings(properties, ignoring: explained)
        }
        // A file for ZooKeeper mode lacks the KRaft settings, and listing those would only hide the cause.
        guard !explained.contains("zookeeper.connect") else { return findings }
        let node: NodeConfiguration
        do {
            node = try NodeConfiguration.parse(properties, hostName: LocalHost.canonicalName)
        } catch {
            return findings
                + error.problems.filter { !explained.contains($0.name) }.map(NodeInspector.finding)
        }
        let inspector = NodeInspector(host: host, path: path)
        let directories = inspector.checkDirectories(of: node)
        findings += directories.findings + inspector.checkCertificates(of: node)
        if clusterID == nil,
            NodeInspector.controllers(of: node).contains(where: { $0.id != node.nodeID })
        {
            findings.append(
                HealthFinding(
                    .note, "not-checked", "The releases of the other nodes were not checked.",
                    evidence: "Martlet cannot join a quorum of Kafka 3",
                    remedy: .checkRunningCluster))
        }
        if let clusterID, let found = directories.clusterID, found != clusterID {
            findings.append(
                HealthFinding(
                    .error, "other-cluster", "The node in \(path) belongs to another cluster.",
                    evidence: "its directories belong to \(found), the brokers to \(clusterID)",
                    remedy: .correctCheckOptions))
        }
        findings += node.logDirectories.filter(host.fileSystem.exists).flatMap(messageFormats)
        // The startup checks stop at their first error, which would repeat one of the errors above.
        if !findings.contains(where: { $0.severity == .error }) {
            findings += startupFindings(of: node)
        }
        let logDirectories = node.logDirectories.filter(host.fileSystem.exists)
        return findings
            + logDirectories.compactMap { journalFinding(in: $0, among: logDirectories) }
    }

    /// Reads the file. If its variables cannot be resolved, the method returns the file as it is, and the failure.
    private func readProperties() throws(ToolFailure) -> (Properties, unresolved: HealthFinding?) {
        let unchanged = try host.properties(ofFile: path)
        do {
            return (try host.nodeProperties(ofFile: path), nil)
        } catch {
            guard case .failed(let cause) = error else { throw error }
            let finding = HealthFinding(
                .error, "configuration", "Martlet cannot resolve the settings in \(path).",
                evidence: cause,
                remedy: .correctCauseAndRepeatCheck(
                    "with the node's user and environment variables")
            )
            return (unchanged, finding)
        }
    }

    /// Returns findings for tiered storage settings that Martlet does not support.
    /// `explained` lists the settings that other findings already report, so this method skips them.
    private func tieredStorageFindings(_ properties: Properties, ignoring explained: Set<String>)
        -> [HealthFinding]
    {
        guard properties["remote.log.storage.system.enable"]?.trimmed.lowercased() == "true",
            properties["process.roles"]?.contains("broker") == true
        else { return [] }
        do {
            _ = try RemoteStorageSettings(properties: properties.values)
            return []
        } catch {
            guard !explained.contains(error.key) else { return [] }
            return [
                MigrationChecks.unsupportedTieredStorage(evidence: "\(path): \(error.description)")
            ]
        }
    }

    /// Runs the checks of `server-start` on the metadata log, the coordinator topics and the security settings.
    private func startupFindings(of node: NodeConfiguration) -> [HealthFinding] {
        guard let result = host.dryRunStartup?(node) else { return [] }
        let skipped = result.skipped.map { cause in
            HealthFinding(
                .warning, "not-checked", "A directory could not be checked completely.",
                evidence: cause,
                remedy: .repeatCheck("as the user that owns the directory"))
        }
        guard let rejection = result.rejection else { return skipped }
        return skipped + [
            HealthFinding(
                .error, "startup", "Martlet would refuse to start with \(path).",
                evidence: rejection,
                remedy: .correctCauseAndRepeatCheck("with the node's user and KAFKA_OPTS"))
        ]
    }

    /// Checks the first batch of every segment. A follower can have older segments than its leader.
    private func messageFormats(in directory: String) -> [HealthFinding] {
        do {
            let old = try LegacyMessageDetector.partitions(in: directory, on: host.fileSystem)
            guard !old.isEmpty else { return [] }
            return [
                MigrationChecks.oldMessageFormat(in: "\(directory): \(abbreviatedList(old))")
            ]
        } catch {
            return [
                HealthFinding(
                    .warning, "not-checked", "The segments in \(directory) could not be checked.",
                    evidence: "\(error)",
                    remedy: .repeatCheck("as the user that owns the directory"))
            ]
        }
    }

    /// Returns an error finding if a stopped Martlet node has left a log directory that is not ready for Apache Kafka.
    ///
    /// A directory is not ready in either of these cases:
    /// - Some records are only in Martlet's journal, which Kafka does not read.
    /// - The guard still exists.
    private func journalFinding(in directory: String, among directories: [String]) -> HealthFinding?
    {
        do {
            // Skip the directory if its node is running. A running node normally has records that are only in its
            // journal. The node writes these records to the segments when it stops cleanly.
            guard try !LinuxDirectoryLock.isHeld(on: directory) else { return nil }
            let recovery = try JournalRecovery(
                of: directory, among: directories, isDryRun: true, on: host.fileSystem)
            if let problem = recovery.problem {
                return HealthFinding(
                    .error, "journal", "The logs in \(directory) may lack acknowledged records.",
                    evidence: problem,
                    remedy: .restartBeforeRollback
                )
            }
            let restored = recovery.restoredLogs
            guard !restored.isEmpty || KafkaGuard(in: directory, on: host.fileSystem).exists else {
                return nil
            }
            return HealthFinding(
                .error, "journal",
                "Kafka cannot start on \(directory) before its journal is replayed.",
                evidence: restored.isEmpty
                    ? "the directory still has its guard, \(KafkaGuard.name)"
                    : "the newest records are only in the journal: \(abbreviatedList(restored))",
                remedy: .replayJournal(of: path))
        } catch {
            return HealthFinding(
                .warning, "not-checked", "The journal in \(directory) could not be checked.",
                evidence: "\(error)",
                remedy: .repeatCheck("as the user that owns the directory"))
        }
    }
}
