internal import Bytes
internal import InternalRecords
internal import LogDirectories
internal import LogStorage
internal import Metadata
internal import Model
package import Ports
internal import Records

/// A reason why this build cannot run with a node's stored metadata.
package enum MetadataIncompatibility: Equatable, Sendable {
    /// A feature level, record type or record version from a newer version. The value describes it.
    case tooNew(String)
    /// The `metadata.version` has this level, which is below the lowest that Kafka 4 supports.
    case tooOld(level: Int16)
    /// A migration from ZooKeeper has started and is not finalized (KIP-866).
    case zooKeeperMigration
    /// These topics, sorted by name, have `remote.storage.enable=true`.
    case tieredTopics([String])
}

/// A read-only scan of the bootstrap metadata, the newest snapshot and the log that follows it, for anything that this
/// build cannot serve. Corruption is not its concern: it skips invalid batches, and `MetadataStore` handles them.
///
/// The scan runs at every startup. It therefore decodes only the first record of each type and version, and the few
/// record types whose contents it needs.
package struct MetadataCompatibilityScan {
    /// The values of Kafka's `ZkMigrationState` during a migration: MIGRATION and PRE_MIGRATION.
    private static let unfinishedMigrationStates: Set<Int8> = [1, 2]
    /// The length of a record's frame version, type and version, which are one byte each in all known records.
    private static let frameHeaderBytes = 3

    private let findsTieredTopics: Bool
    /// The frame headers of the records that are known to be decodable and whose contents are irrelevant.
    private var skippedHeaders: Set<Int> = []
    private var levels: [String: Int16] = [:]
    private var isMigrating = false
    private var topicNames: [UUID: Identifier] = [:]
    private var tieredTopics: Set<Identifier> = []
    /// The first unsupported record or format level. The scan stops there.
    private var unsupportedFormat: String?

    /// Scans the metadata in a log directory and returns the first incompatibility, or nil if there is none.
    ///
    /// - Throws: `.log` if a file cannot be read.
    package static func run(
        in logDirectory: String, on fileSystem: any FileSystem, findsTieredTopics: Bool
    ) throws(MetadataStoreError) -> MetadataIncompatibility? {
        var bootstrap = Self(findsTieredTopics: false)
        var current = Self(findsTieredTopics: findsTieredTopics)
        do throws(LogError) {
            let files = LogDirectories.SnapshotStore(in: logDirectory, on: fileSystem)
            let snapshots = try files.list()
            if let bytes = try LogDirectories.SnapshotStore.readBootstrap(
                in: logDirectory, on: fileSystem)
            {
                bootstrap.scan(bytes)
            }
            if let id = snapshots.first, id.offset == .zero {
                bootstrap.scan(try MetadataStore.contents(of: id, in: files))
            }
            if let id = snapshots.last, id.offset > .zero {
                current.scan(try MetadataStore.contents(of: id, in: files))
            }
            try ReadOnlyLog(in: files.directory, on: fileSystem)
                .forEachBatch(from: snapshots.last?.offset ?? .zero) { current.scan($0) }
        } catch {
            throw .log(error)
        }
        if let problem = current.unsupportedFormat ?? bootstrap.unsupportedFormat {
            return .tooNew(problem)
        }
        // Kafka 3.2 and earlier stored no level. Later releases run such a log at level 1 until the operator raises it.
        if bootstrap.levels.isEmpty, current.levels.isEmpty, !current.skippedHeaders.isEmpty {
            return .tooOld(level: 1)
        }
        // The bootstrap levels apply only until the log has feature levels of its own.
        return (current.levels.isEmpty ? bootstrap : current).incompatibility
    }

    private init(findsTieredTopics: Bool) { self.findsTieredTopics = findsTieredTopics }

    private var incompatibility: MetadataIncompatibility? {
        if let level = levels[FeatureName.metadataVersion], MetadataVersion(level) < .lowest {
            return .tooOld(level: level)
        }
        if let problem = MetadataVersionCheck.unsupportedFeature(among: levels) {
            return .tooNew(problem)
        }
        if isMigrating { return .zooKeeperMigration }
        return tieredTopics.isEmpty ? nil : .tieredTopics(tieredTopics.map(\.text).sorted())
    }

    private mutating func scan(_ snapshot: SharedBytes) {
        let batches: [RecordBatchView]
        do throws(MetadataBatchError) {
            batches = try MetadataBatchCodec.split(snapshot)
        } catch {
            return  // `MetadataStore` reports the corruption when it loads the snapshot.
        }
        for batch in batches where !scan(batch) { return }
    }

    /// Scans one batch. Returns false if the scan must stop.
    private mutating func scan(_ batch: RecordBatchView) -> Bool {
        guard unsupportedFormat == nil else { return false }
        do {
            if batch.isControl {
                for control in try batch.controlRecords()
                where control.type == .kraftVersion && unsupportedFormat == nil {
                    unsupportedFormat = MetadataVersionCheck.unsupportedFeature(
                        of: FeatureName.kraftVersion, at: try MetadataBatchCodec.version(control))
                }
            } else {
                var cursor = try batch.records()
                while unsupportedFormat == nil, let record = try cursor.next() {
                    if let value = record.value { scan(value, at: record.offset) }
                }
            }
        } catch {
            // The checksum is valid, so the batch is as its writer intended.
            unsupportedFormat =
                "the batch at offset \(batch.header.baseOffset.rawValue) cannot be decoded (\(error))"
        }
        return unsupportedFormat == nil
    }

    private mutating func scan(_ value: SharedBytes, at offset: Offset) {
        let header = (0..<min(value.count, Self.frameHeaderBytes)).reduce(0) {
            $0 << 8 | Int(value[$1])
        }
        guard !skippedHeaders.contains(header) else { return }
        do throws(DecodeError) {
            if !apply(try MetadataRecord(framed: value)) { skippedHeaders.insert(header) }
        } catch {
            unsupportedFormat =
                "the metadata record at offset \(offset.rawValue) has an unknown type or version (\(error))"
        }
    }

    /// Applies a record. Returns false if records of its type are irrelevant.
    private mutating func apply(_ record: MetadataRecord) -> Bool {
        switch record {
        case .featureLevel(let feature):
            levels[feature.name] = feature.featureLevel
            unsupportedFormat = MetadataVersionCheck.unsupportedFeature(of: [record])
        case .zkMigrationState(let migration):
            isMigrating = Self.unfinishedMigrationStates.contains(migration.zkMigrationState)
        case .topic(let topic) where findsTieredTopics:
            topicNames[topic.topicID] = topic.name
        case .removeTopic(let topic) where findsTieredTopics:
            if let name = topicNames.removeValue(forKey: topic.topicID) {
                tieredTopics.remove(name)
            }
        case .config(let config) where findsTieredTopics:
            guard config.resourceType == ConfigResourceKind.topic.rawValue,
                config.name == "remote.storage.enable"
            else { break }
            if config.value?.lowercased().filter({ !$0.isWhitespace }) == "true" {
                tieredTopics.insert(config.resourceName)
            } else {
                tieredTopics.remove(config.resourceName)
            }
        default: return false
        }
        return true
    }
}
