internal import ClientRuntime
internal import Model

/// The descriptions and offsets of many share groups, which a few requests have loaded together. A group that the batch
/// lacks is loaded with separate requests.
struct ShareGroupBatch {
    private var descriptions: [Identifier: GroupDescription] = [:]
    private var offsets: [Identifier: [TopicPartition: ShareOffset]] = [:]

    /// Creates a batch without groups.
    init() {}

    init(_ ids: [Identifier], withOffsets: Bool, _ admin: Admin) async {
        descriptions = await admin.describeShareGroups(ids)
        if withOffsets {
            offsets = await admin.listOffsets(ofShareGroups: descriptions.keys.sorted())
        }
    }

    func description(
        of id: Identifier, _ admin: Admin
    ) async throws(ClientError) -> GroupDescription {
        if let group = descriptions[id] { return group }
        return try await admin.describeShareGroup(id)
    }

    func offsets(
        of id: Identifier, _ admin: Admin
    ) async throws(ClientError) -> [TopicPartition: ShareOffset] {
        if let found = offsets[id] { return found }
        return try await admin.listShareGroupOffsets(id)
    }
}
