internal import InternalRecords
internal import Metadata
internal import Model
internal import TextFormats
internal import ToolKit
internal import Wire

/// A metadata image represented as a file tree, which the metadata shell browses.
struct MetadataTree: Sendable {
    /// A tree node: a file if `text` is set, and a directory otherwise.
    struct Node: Sendable {
        var text: String?
        private(set) var children: [String: Node] = [:]

        var isDirectory: Bool { text == nil }

        /// The names of the children. Numeric names come first in numeric order, followed by the others alphabetically.
        var names: [String] {
            children.keys.sorted { a, b in
                switch (Int64(a), Int64(b)) {
                case (let x?, let y?): x < y
                case (_?, nil): true
                case (nil, _?): false
                case (nil, nil): a < b
                }
            }
        }

        subscript(name: String) -> Node? { children[name] }

        /// Adds a file and creates its parent directories.
        mutating func add(_ path: ArraySlice<String>, _ text: String) {
            guard let name = path.first else {
                self.text = text
                return
            }
            children[name, default: Node()].add(path.dropFirst(), text)
        }

        /// Adds an empty directory.
        mutating func addDirectory(_ path: ArraySlice<String>) {
            guard let name = path.first else { return }
            children[name, default: Node()].addDirectory(path.dropFirst())
        }
    }

    private(set) var root = Node()

    /// The directories that exist even when they are empty.
    private static let directories = [
        "acls", "clientQuotas", "cluster/brokers", "cluster/controllers", "configs",
        "delegationToken", "features", "producerIds", "scram", "topics/byId", "topics/byName",
    ]

    init(_ image: MetadataImage) {
        for directory in Self.directories {
            root.addDirectory(["image"] + directory.split(separator: "/").map(String.init))
        }
        let position = image.position
        add(["provenance", "lastContainedOffset"], String(position.lastOffset.rawValue))
        add(["provenance", "lastContainedEpoch"], String(position.term.rawValue))
        add(["provenance", "lastContainedLogTimeMs"], String(position.timestamp.rawValue))
        var names: [UUID: String] = [:]
        for record in image.snapshot() {
            if case .topic(let topic) = record { names[topic.topicID] = topic.name.text }
            add(record, names)
        }
        root.add(["local", "version"], ProductVersion.martlet)
        root.add(["local", "kafkaVersion"], ProductVersion.kafka)
    }

    private mutating func add(_ path: [String], _ text: String) {
        root.add(["image"] + path, text)
    }

    private mutating func add(_ record: MetadataRecord, _ names: [UUID: String]) {
        switch record.hidingMirrorCredentials {
        case .featureLevel(let level):
            let isVersion = level.name == FeatureName.metadataVersion
            let name = isVersion ? " (\(MetadataVersionName.text(level.featureLevel)))" : ""
            add(["features", level.name], "\(level.featureLevel)\(name)")
        case .registerBroker(let broker):
            add(["cluster", "brokers", String(broker.brokerID)], Self.json(record))
        case .registerController(let controller):
            add(["cluster", "controllers", String(controller.controllerID)], Self.json(record))
        case .topic(let topic):
            for place in [["byId", topic.topicID.description], ["byName", topic.name.text]] {
                add(["topics"] + place + ["id"], topic.topicID.description)
                add(["topics"] + place + ["name"], topic.name.text)
            }
        case .partition(let partition):
            let number = String(partition.partitionID)
            let text = Self.json(record)
            add(["topics", "byId", partition.topicID.description, number], text)
            guard let name = names[partition.topicID] else { return }
            add(["topics", "byName", name, number], text)
        case .config(let config):
            let kind = Self.kinds[config.resourceType] ?? String(config.resourceType)
            let name = config.resourceName.isEmpty ? "<default>" : config.resourceName
            add(["configs", kind, name.text, config.name], config.value ?? "")
        case .producerIds(let ids):
            add(["producerIds", "nextProducerId"], String(ids.nextProducerID))
        default:
            addSecurity(record)
        }
    }

    private static let kinds: [Int8: String] = [
        2: "topic", 4: "broker", 16: "client-metrics", 32: "group",
    ]

    private mutating func addSecurity(_ record: MetadataRecord) {
        switch record {
        case .clientQuota(let quota):
            let entity = quota.entity.map { "\($0.entityType)=\($0.entityName ?? "<default>")" }
            add(
                ["clientQuotas", entity.joined(separator: ","), quota.key],
                String(quota.value))
        case .accessControlEntry(let entry):
            add(["acls", "byId", entry.id.description], Self.json(record))
        case .userScramCredential(let credential):
            // The keys and the salt are secrets and are not shown.
            let mechanism = ScramMechanism(rawValue: credential.mechanism)?.name ?? "UNKNOWN"
            add(
                ["scram", mechanism, credential.name.text],
                "{\"iterations\":\(credential.iterations),\"keys\":\"[hidden]\"}")
        case .delegationToken(let token):
            add(["delegationToken", "tokens", token.tokenID.text], Self.json(record))
        default:
            // No other record type occurs in a snapshot.
            break
        }
    }

    private static func json(_ record: MetadataRecord) -> String {
        var json = JSONWriter()
        record.writeJSON(to: &json, version: record.defaultVersion)
        return json.text
    }

    // MARK: Paths

    /// Resolves `path` against `directory`, including `.` and `..`, and returns the absolute path's components.
    static func resolve(_ path: String, from directory: [String]) -> [String] {
        var found = path.hasPrefix("/") ? [] : directory
        for word in path.split(separator: "/").map(String.init) {
            switch word {
            case ".": break
            case "..": if !found.isEmpty { found.removeLast() }
            default: found.append(word)
            }
        }
        return found
    }

    /// Returns the node at `path`, or nil if the path does not exist.
    func node(at path: [String]) -> Node? {
        var node = root
        for name in path {
            guard let next = node[name] else { return nil }
            node = next
        }
        return node
    }

    /// Expands the wildcards `*` and `?` in `path` and returns the matching paths in sorted order.
    func matches(_ path: [String]) -> [[String]] {
        var found: [(path: [String], node: Node)] = [([], root)]
        for word in path {
            found = found.flatMap { path, node in
                let isPattern = word.contains { "*?".contains($0) }
                let names = isPattern ? node.names.filter { Self.matchesGlob($0, word) } : [word]
                return names.compactMap { name in node[name].map { (path + [name], $0) } }
            }
        }
        return found.map(\.path)
    }

    /// Returns true if `name` matches a glob pattern with `*` and `?`.
    static func matchesGlob(_ name: String, _ pattern: String) -> Bool {
        let (name, pattern) = (Array(name), Array(pattern))
        var (n, p) = (0, 0)
        var restart: (n: Int, p: Int)?
        while n < name.count {
            if p < pattern.count, pattern[p] == "*" {
                restart = (n, p)
                p += 1
            } else if p < pattern.count, pattern[p] == "?" || pattern[p] == name[n] {
                n += 1
                p += 1
            } else if let last = restart {
                // Backtrack, and let the last `*` consume one more character.
                restart = (last.n + 1, last.p)
                (n, p) = (last.n + 1, last.p + 1)
            } else {
                return false
            }
        }
        return pattern[p...].allSatisfy { $0 == "*" }
    }
}
