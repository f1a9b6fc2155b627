internal import ClientRuntime
internal import Model
internal import TextFormats
internal import ToolKit
internal import Wire

/// A target replica assignment, in the JSON format that `kafka-reassign-partitions` reads and writes.
struct ReassignmentPlan: Equatable {
    struct Entry: Equatable {
        let partition: TopicPartition
        let replicas: [BrokerID]
        /// The log directory of each replica. `any` lets the broker choose.
        let directories: [String]

        init(_ partition: TopicPartition, _ replicas: [BrokerID], _ directories: [String]? = nil) {
            self.partition = partition
            self.replicas = replicas
            self.directories = directories ?? replicas.map { _ in Self.any }
        }

        static let any = "any"
    }

    /// The target assignment of each partition, sorted by topic and partition.
    var entries: [Entry]

    /// The distinct topics of the reassignment plan, sorted by name.
    var topics: [Identifier] { Set(entries.map(\.partition.topic)).sorted() }

    init(_ entries: [Entry]) { self.entries = entries.sorted { $0.partition < $1.partition } }

    init(parsing text: String, of path: String) throws(ToolFailure) {
        let json: JSONValue
        do { json = try JSONValue(parsing: text) } catch { throw .failed("\(path): \(error)") }
        if let version = json["version"], version.number?.int64 != 1 {
            throw .failed(
                "\(path): Not supported version field value \(version.number?.int64 ?? -1)")
        }
        guard let list = json["partitions"]?.array, !list.isEmpty else {
            throw .failed("\(path): Partition reassignment list cannot be empty")
        }
        var entries: [Entry] = []
        var seen: Set<TopicPartition> = []
        for item in list {
            let entry = try Self.entry(item, path)
            guard seen.insert(entry.partition).inserted else {
                throw .failed(
                    "Partition reassignment contains duplicate topic partitions: \(entry.partition)"
                )
            }
            entries.append(entry)
        }
        self.init(entries)
    }

    private static func entry(_ item: JSONValue, _ path: String) throws(ToolFailure) -> Entry {
        guard let topic = item["topic"]?.string,
            let number = item["partition"]?.number?.int64.flatMap({ Int32(exactly: $0) }),
            let replicas = item["replicas"]?.array
        else {
            throw .failed("\(path): each entry needs \"topic\", \"partition\" and \"replicas\"")
        }
        let partition = TopicPartition(Identifier(topic), number)
        var brokers: [BrokerID] = []
        for replica in replicas {
            guard let id = replica.number?.int64.flatMap({ Int32(exactly: $0) }) else {
                throw .failed("\(path): replicas of \(partition) are not numbers")
            }
            brokers.append(BrokerID(id))
        }
        guard !brokers.isEmpty else {
            throw .failed("Partition replica list cannot be empty for \(partition)")
        }
        guard Set(brokers).count == brokers.count else {
            throw .failed(
                "Partition replica lists may not contain duplicate entries: \(partition) contains "
                    + "multiple entries")
        }
        guard let given = item["log_dirs"]?.array else { return Entry(partition, brokers) }
        let directories = given.compactMap(\.string)
        guard directories.count == brokers.count else {
            throw .failed(
                "Size of replicas list \(brokers) is different from size of log dirs list "
                    + "\(directories) for partition \(partition)")
        }
        return Entry(partition, brokers, directories)
    }

    /// The reassignment plan as single-line JSON, with fields in Kafka's order.
    var json: String {
        let partitions = entries.map { entry -> JSONValue in
            [
                "topic": entry.partition.topic, "partition": entry.partition.partition,
                "replicas": entry.replicas.map(\.rawValue), "log_dirs": entry.directories,
            ]
        }
        let document: JSONValue = ["version": 1, "partitions": partitions]
        return document.rendered
    }

    /// Parses `{"topics":[{"topic":"t"}],"version":1}` and returns the topics in file order. Duplicates are an error.
    static func topics(parsing text: String, of path: String) throws(ToolFailure) -> [Identifier] {
        let json: JSONValue
        do { json = try JSONValue(parsing: text) } catch { throw .failed("\(path): \(error)") }
        guard let list = json["topics"]?.array, !list.isEmpty else {
            throw .failed("\(path): Missing topics field")
        }
        var topics: [Identifier] = []
        for item in list {
            guard let topic = item["topic"]?.string.map(Identifier.init) else {
                throw .failed("\(path): each entry needs \"topic\"")
            }
            guard !topics.contains(topic) else {
                throw .failed(
                    "List of topics to reassign contains duplicate entries: \(topic)")
            }
            topics.append(topic)
        }
        return topics
    }
}

/// The replica placement of `--generate`. Leaders are assigned round-robin and followers at an increasing shift from
/// the leader. Replicas alternate between racks if the brokers have racks.
enum ReplicaAssignmentGenerator {
    /// Returns the replica list of each of `count` partitions, with `factor` replicas per partition.
    ///
    /// - Parameter start: The index of the broker that leads the first partition.
    static func replicas(
        of count: Int, factor: Int, on brokers: [(id: BrokerID, rack: Identifier?)], start: Int
    ) throws(ToolFailure) -> [[BrokerID]] {
        guard factor > 0, factor <= brokers.count else {
            throw .failed(
                "Replication factor: \(factor) larger than available brokers: \(brokers.count).")
        }
        let arranged = rackAlternatedBrokers(brokers)
        let racks = Set(arranged.map(\.rack)).count
        return (0..<count).map { partition in
            let first = (partition + start) % arranged.count
            var chosen = [first]
            var used: Set<Identifier> = [arranged[first].rack]
            var distance = (partition + start) / arranged.count
            while chosen.count < factor {
                let step = 1 + distance % max(1, arranged.count - 1)
                distance += 1
                // The step cycles through every distance, so every broker is eventually tried.
                let next = (first + step) % arranged.count
                guard !chosen.contains(next) else { continue }
                guard used.count >= racks || !used.contains(arranged[next].rack) else { continue }
                chosen.append(next)
                used.insert(arranged[next].rack)
            }
            return chosen.map { arranged[$0].id }
        }
    }

    /// Orders the brokers so that neighbors are on different racks. A broker without a rack counts as its own rack.
    private static func rackAlternatedBrokers(
        _ brokers: [(id: BrokerID, rack: Identifier?)]
    ) -> [(id: BrokerID, rack: Identifier)] {
        var byRack: [Identifier: [BrokerID]] = [:]
        for broker in brokers.sorted(by: { $0.id < $1.id }) {
            // A broker without a rack gets a synthetic rack name that cannot collide with a real one.
            byRack[broker.rack ?? "\u{0}\(broker.id.rawValue)", default: []].append(broker.id)
        }
        let hasRacks = brokers.contains { $0.rack != nil }
        let racks =
            hasRacks
            ? byRack.keys.sorted()
            : byRack.keys.sorted { (byRack[$0]?.first ?? .none) < (byRack[$1]?.first ?? .none) }
        var arranged: [(id: BrokerID, rack: Identifier)] = []
        for turn in 0..<(byRack.values.map(\.count).max() ?? 0) {
            for rack in racks {
                guard let ids = byRack[rack], turn < ids.count else { continue }
                arranged.append((ids[turn], rack))
            }
        }
        return arranged
    }
}
