package import IcebergFormat
internal import Model

/// The deletion of the sink's files that only expired snapshots reach (Java's `ReachableFileCleanup`).
///
/// The caller performs one step at a time, and may pause between steps. It must discard the cleanup if a step fails.
/// The first deletion follows the last read that could prevent it. The cleanup keeps only the UUID of each data file.
package struct FileCleanup: Sendable {
    package enum Step: Equatable, Sendable {
        /// Read the snapshot's manifest list, and call `didRead(_:of:)`.
        case readManifestList(Snapshot)
        /// Read the manifest, and call `didRead(liveFile:)` for each live entry.
        case readManifest(ManifestFile)
        case delete(String)
    }

    /// The phases in their order. An obsolete manifest is a manifest that only expired snapshots list.
    private enum Phase: Int {
        case listingRetained, listingExpired
        /// Collects the files of the obsolete manifests.
        case collecting
        /// Spares the files of the retained manifests.
        case sparing
        /// Reads the obsolete manifests again for the locations of the remaining files.
        case deletingFiles
        case deletingMetadata
    }

    private let expired: [Snapshot]
    private let retained: [Snapshot]
    private let locations: FileLocations
    private var phase = Phase.listingRetained
    /// The remaining steps of the phase. The next step is the last element.
    private var steps: [Step]
    /// The file names of all known manifests. Unlike a location, a name has only one spelling.
    private var manifestNames: Set<Substring> = []
    private var retainedManifests: [ManifestFile] = []
    private var obsoleteManifests: [ManifestFile] = []
    private var unreached: Set<UUID> = []

    init(expired: [Snapshot], retained: [Snapshot], locations: FileLocations) {
        (self.expired, self.retained, self.locations) = (expired, retained, locations)
        steps = retained.reversed().map(Step.readManifestList)
    }

    /// Returns the next step, or nil if the cleanup is complete.
    package mutating func nextStep() -> Step? {
        if phase == .sparing, unreached.isEmpty { steps = [] }
        while steps.isEmpty, let next = Phase(rawValue: phase.rawValue + 1) {
            phase = next
            steps = firstSteps(of: next).reversed()
        }
        return steps.popLast()
    }

    /// Throws if the manifest list may be truncated.
    package mutating func didRead(_ manifests: [ManifestFile], of snapshot: Snapshot)
        throws(IcebergError)
    {
        let unknown = manifests.filter { manifestNames.insert(Self.name(of: $0.path)).inserted }
        if phase == .listingRetained {
            try snapshot.checkIsComplete(manifests)
            retainedManifests += unknown
        } else {
            obsoleteManifests += unknown
        }
    }

    package mutating func didRead(liveFile location: String) {
        guard let id = locations.sinkFileID(of: location) else { return }
        if phase == .collecting {
            unreached.insert(id)
        } else if unreached.remove(id) != nil, phase == .deletingFiles {
            steps.append(.delete(location))
        }
    }

    private func firstSteps(of phase: Phase) -> [Step] {
        func reads(_ manifests: [ManifestFile]) -> [Step] {
            manifests.filter { $0.liveFileCount > 0 }.map(Step.readManifest)
        }
        switch phase {
        case .listingRetained: return retained.map(Step.readManifestList)
        case .listingExpired: return expired.map(Step.readManifestList)
        case .collecting: return reads(obsoleteManifests)
        case .sparing: return unreached.isEmpty ? [] : reads(retainedManifests)
        case .deletingFiles: return unreached.isEmpty ? [] : reads(obsoleteManifests)
        case .deletingMetadata:
            let retainedLists = Set(retained.map { Self.name(of: $0.manifestList) })
            let lists = expired.map(\.manifestList).filter {
                !retainedLists.contains(Self.name(of: $0))
            }
            return (obsoleteManifests.map(\.path) + lists)
                .filter { locations.sinkFileID(of: $0) != nil }.map(Step.delete)
        }
    }

    private static func name(of location: String) -> Substring {
        location.lastIndex(of: "/").map { location[$0...] } ?? location[...]
    }
}
