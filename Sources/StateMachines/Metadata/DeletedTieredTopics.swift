internal import Model

/// The cluster-wide configs that list the IDs of all deleted tiered topics (docs/design/tiered-storage.md).
///
/// The length of a config value is limited, so the list is split across several configs. New IDs are added to the
/// config `configName`. When that config is full, its IDs move to a new config with a numeric suffix in its name.
public enum DeletedTieredTopics {
    public static let configName = "remote.log.storage.deleted.topics"
    /// The maximum number of IDs of deleted topics that one config value lists.
    static let idsPerConfigMax = 1_000
    private static let allBrokers = ConfigResource(.broker, "")

    /// Returns true if `name` is one of the configs that list the IDs of deleted tiered topics.
    public static func isConfig(_ name: String) -> Bool { name.hasPrefix(configName) }

    /// Returns the IDs of all deleted tiered topics, in their text form.
    public static func ids(in image: MetadataImage) -> Set<String> {
        Set(image.config(of: allBrokers).keys.filter(isConfig).flatMap { ids(of: $0, in: image) })
    }

    /// Returns the config changes that add the topic IDs `added` to the list of deleted tiered topics.
    public static func changes(adding added: [String], to image: MetadataImage)
        -> [(name: String, value: String)]
    {
        let addedIDs = Set(added)
        var newest = (ids(of: configName, in: image).filter { !addedIDs.contains($0) } + added)[...]
        var changes: [(name: String, value: String)] = []
        var number = 0
        while newest.count > idsPerConfigMax {
            number += 1
            let name = "\(configName).\(number)"
            guard image.config(name, of: allBrokers) == nil else { continue }
            changes.append((name, newest.prefix(idsPerConfigMax).joined(separator: ",")))
            newest = newest.dropFirst(idsPerConfigMax)
        }
        return changes + [(configName, newest.joined(separator: ","))]
    }

    private static func ids(of name: String, in image: MetadataImage) -> [String] {
        (image.config(name, of: allBrokers) ?? "").split(separator: ",").map(String.init)
    }
}
