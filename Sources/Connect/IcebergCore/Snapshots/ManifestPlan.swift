package import IcebergFormat

/// The manifests that a new snapshot reuses, and those that it writes (Java's `MergingSnapshotProducer`).
package struct ManifestPlan: Sendable {
    /// The files and manifests of one spec and one content type, whose entries go into new manifests.
    package struct Group: Sendable {
        package let specID: Int
        package let content: ManifestFile.Content
        package fileprivate(set) var added: [DataFile] = []
        /// The parent's manifests that have a removed file, or that are merged.
        package fileprivate(set) var rewritten: [ManifestFile] = []
    }

    /// The number of entries at which a manifest ends. The removal of one file rewrites its whole manifest.
    package static let entriesMax = 4_000
    /// The size at which a manifest ends, which is the default of Java.
    package static let bytesMax = 8 << 20
    private static let tiers = SizeTiers(floor: 100, totalMax: Int64(entriesMax), inputsMax: 100)

    package private(set) var groups: [Group] = []
    package private(set) var reused: [ManifestFile] = []
    /// True if the plan rewrites a manifest only because the manifest is small.
    package private(set) var mergesManifests = false

    package init(parent manifests: [ManifestFile], changes: FileChanges, mayMerge: Bool) {
        for file in changes.added {
            let index = groupIndex(file.specID, file.content == .data ? .data : .deletes)
            groups[index].added.append(file)
        }
        let affected = Set(changes.removed.map(\.manifestPath))
        for manifest in manifests where manifest.liveFileCount > 0 {
            if changes.removesAllFiles || affected.contains(manifest.path) {
                let index = groupIndex(manifest.specID, manifest.content)
                groups[index].rewritten.append(manifest)
            } else {
                reused.append(manifest)
            }
        }
        if mayMerge { for index in groups.indices { mergeSmallManifests(into: index) } }
    }

    private mutating func groupIndex(_ specID: Int, _ content: ManifestFile.Content) -> Int {
        if let index = groups.firstIndex(where: { $0.specID == specID && $0.content == content }) {
            return index
        }
        groups.append(Group(specID: specID, content: content))
        return groups.count - 1
    }

    private mutating func mergeSmallManifests(into index: Int) {
        let group = groups[index]
        let candidates = reused.filter {
            $0.specID == group.specID && $0.content == group.content
                && $0.length <= Int64(Self.bytesMax) / SizeTiers.growthFactor
        }.sorted { $0.liveFileCount < $1.liveFileCount }
        let count = Self.tiers.mergeCount(ofAscending: candidates.map { Int64($0.liveFileCount) })
        let merged = Set(candidates.prefix(count).map(\.path))
        groups[index].rewritten += reused.filter { merged.contains($0.path) }
        reused.removeAll { merged.contains($0.path) }
        if count > 0 { mergesManifests = true }
    }
}
