internal import Model
internal import Ports
private import Synchronization

/// The broker's copy of the subjects under which each schema is registered. The child process parses the schemas topic
/// and sends updates. The index outlives a child process, so known schema IDs stay valid while the child is down.
final class SchemaIndex: Sendable {
    /// The subjects of each key, with their numbers of entries. Schemas in different contexts can share a key.
    private struct Table<Key: Hashable & Sendable> {
        private var subjects: [Key: [Identifier: Int]] = [:]

        mutating func adjust(_ key: Key, _ subject: Identifier, by change: Int) {
            let count = (subjects[key]?[subject] ?? 0) + change
            subjects[key, default: [:]][subject] = count > 0 ? count : nil
            if subjects[key]?.isEmpty == true { subjects[key] = nil }
        }

        func contains(_ key: Key, under pattern: SubjectPattern) -> Bool {
            guard let names = subjects[key] else { return false }
            return switch pattern {
            case .any: true
            case .exact(let name): names[name] != nil
            case .prefix(let prefix): names.keys.contains { $0.hasPrefix(prefix) }
            }
        }
    }

    private struct Tables {
        var byID = Table<Int32>()
        var byGUID = Table<UUID>()

        mutating func apply(_ update: SchemaIndexUpdate) {
            for (entries, change) in [(update.added, 1), (update.removed, -1)] {
                for entry in entries {
                    byID.adjust(entry.id, entry.subject, by: change)
                    if let guid = entry.guid { byGUID.adjust(guid, entry.subject, by: change) }
                }
            }
        }
    }

    private let tables = Mutex(Tables())

    func contains(id: Int32, under subjects: SubjectPattern) -> Bool {
        tables.withLock { $0.byID.contains(id, under: subjects) }
    }

    func contains(guid: UUID, under subjects: SubjectPattern) -> Bool {
        tables.withLock { $0.byGUID.contains(guid, under: subjects) }
    }

    func apply(_ update: SchemaIndexUpdate) {
        guard update.replacesAll else { return tables.withLock { $0.apply(update) } }
        // The data loops wait for the lock, so the new tables are built and the old tables are freed without it.
        var replacement = Tables()
        replacement.apply(update)
        let previous = tables.withLock { [replacement] in exchange(&$0, with: replacement) }
        withExtendedLifetime(previous) {}
    }
}
