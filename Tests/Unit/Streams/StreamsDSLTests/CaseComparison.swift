import MartletStreamsTesting
import Serialization
import StreamsCore

extension DifferentialCase {
    /// Runs the case, and returns the first difference from Kafka's results.
    func firstDifference() throws -> String? {
        let topology: Topology
        do {
            topology = try CaseInterpreter.topology(of: self)
        } catch let error as TopologyError {
            return expected.buildError == nil ? "The build failed: \(error)" : nil
        }
        if let error = expected.buildError { return "Only Kafka rejects the topology: \(error)" }
        let description = Self.lines(ofDescription: topology.describe().description)
        let kafkaDescription = Self.lines(ofDescription: expected.description ?? "")
        if let found = Self.describeDifference("The description", description, kafkaDescription) {
            return found
        }
        // Kafka lists no internal topics for a sub-topology whose pattern has not matched a topic yet.
        if let topics = expected.topics, !operators.contains(where: { $0.pattern == true }),
            let found = Self.describeDifference(
                "The internal topics", try Self.internalTopics(topology), topics)
        {
            return found
        }
        let driver = try TopologyTestDriver(
            topology, options: ProcessingOptions(applicationID: "app"),
            cacheBytes: cache ? 1 << 20 : 0, throttlesWindows: throttle == true)
        for (index, (step, records)) in zip(steps, expected.steps ?? []).enumerated() {
            let (ours, theirs) = Self.normalized(try step.performStep(in: driver), records)
            if let found = Self.describeDifference("Step \(index)", ours, theirs) { return found }
        }
        try driver.close()
        return try copartitionDifference(topology)
    }

    /// Compares the copartition groups and their order. If Kafka Streams omits a requirement, Martlet's groups must
    /// instead imply the groups of Kafka Streams.
    private func copartitionDifference(_ topology: Topology) throws -> String? {
        // Kafka's groups do not contain a pattern that has not matched a topic yet.
        guard let theirs = expected.copartitionGroups,
            !operators.contains(where: { $0.pattern == true })
        else { return nil }
        let ours = try topology.copartitionedTopics()
        let omissions = CopartitionOmissions(operators: operators, kafkaGroups: theirs)
        let connected = ours.reduce(into: [Set<String>]()) { sets, group in
            let overlapping = sets.filter { !$0.isDisjoint(with: group) }
            sets.removeAll(where: overlapping.contains)
            sets.append(Set(overlapping.joined()).union(group))
        }
        let notImplied = theirs.count { group in !connected.contains { $0.isSuperset(of: group) } }
        // Each cogroup that repartitions an input adds the wrong topics to one group of Kafka Streams.
        let matches =
            omissions.isEmpty ? ours == theirs : notImplied <= omissions.repartitioningCogroups
        return matches
            ? nil : "The copartition groups differ.\n  Martlet: \(ours)\n  Kafka:   \(theirs)"
    }

    /// Sorts the neighbors of each node, because the order in which Kafka prints them is not consistent.
    private static func lines(ofDescription text: String) -> [String] {
        text.split(separator: "\n").map { line in
            guard line.hasPrefix("      ") else { return String(line) }
            return line.split { $0 == " " || $0 == "," }.sorted().joined(separator: " ")
        }
    }

    private static func describeDifference(_ subject: String, _ ours: [String], _ theirs: [String])
        -> String?
    {
        guard ours != theirs else { return nil }
        let common = zip(ours, theirs).prefix { $0 == $1 }.count
        return
            "\(subject) differs at line \(common).\n  Martlet: \(ours.dropFirst(common).prefix(3))\n"
            + "  Kafka:   \(theirs.dropFirst(common).prefix(3))"
    }

    /// Kafka writes the changelogs of its buffers without timestamps, and writes the changelog of a suppression in hash
    /// order. For these topics, the comparison ignores the timestamps and the order of different keys.
    private static func normalized(_ ours: [String], _ theirs: [String]) -> ([String], [String]) {
        func splitFields(_ line: String) -> [Substring] {
            line.split(separator: " ", omittingEmptySubsequences: false)
        }
        let buffers = Set(theirs.map(splitFields).filter { $0[3] == "-" }.map { $0[0] })
        func normalized(_ lines: [String]) -> [String] {
            let records = lines.map(splitFields)
            let buffered = records.filter { buffers.contains($0[0]) }.sorted {
                ($0[0], $0[1]) < ($1[0], $1[1])
            }
            return
                (records.filter { !buffers.contains($0[0]) }
                + buffered.map { $0[..<3] + $0[4...] }.map(Array.init))
                .map { $0.joined(separator: " ") }
        }
        return (normalized(ours), normalized(theirs))
    }

    private static func internalTopics(_ topology: Topology) throws -> [String] {
        let all = try TopologyPlan(topology, applicationID: "app").merged
        return (all.changelogTopics + all.repartitionSourceTopics).map { topic in
            let configs = topic.configs.sorted { $0.key < $1.key }.map { "\($0)=\($1)" }
            return "\(topic.name) \(topic.partitions ?? 0) {\(configs.joined(separator: ", "))}"
        }.sorted()
    }
}

extension DifferentialCase.Step {
    /// Returns the records that the step produces, ordered by topic.
    fileprivate func performStep(in driver: TopologyTestDriver) throws -> [String] {
        if let topic {
            try driver.input(topic, key: .string, value: .string).pipe(
                key: key, value: value, timestamp: time,
                headers: header.map { [RecordHeader(key: "h", value: Array($0.utf8))] } ?? [])
        } else {
            try driver.advanceWallClock(by: .milliseconds(advance ?? 0))
        }
        return driver.producedTopics.flatMap { topic in
            driver.readRawRecords(from: topic).map { record in
                "\(topic) \(escapedText(record.key)) \(escapedText(record.value)) \(record.timestamp)"
                    + record.headers.map { " \($0.key)=\(escapedText($0.value))" }.joined()
            }
        }
    }

    /// Returns the bytes as text. A zero byte becomes a period, and other special bytes are percent-encoded.
    private func escapedText(_ bytes: [UInt8]?) -> String {
        bytes?.map { byte -> String in
            if byte == 0 { return "." }
            if byte > 0x22, byte < 127, !"%.\\".utf8.contains(byte) {
                return String(UnicodeScalar(byte))
            }
            return (byte < 16 ? "%0" : "%") + String(byte, radix: 16)
        }.joined() ?? "null"
    }
}
