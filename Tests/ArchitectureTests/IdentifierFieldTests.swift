import Testing

@Suite("Identifier fields")
struct IdentifierFieldTests {
    /// The schema fields that may have the type `string`: free text, fixed keywords, configuration
    /// entries, and addresses. Every other string field names something and must be an `identifier`.
    private static let textFields: Set<Substring> = [
        "AcknowledgeErrorMessage", "Address", "AssignorName", "BatchIndexErrorMessage", "Cause",
        "ClientSoftwareName", "ClientSoftwareVersion", "ClusterId", "CommittedMetadata",
        "ConfigurationKeys", "Documentation", "EntityType", "ErrorMessage", "Failure", "Feature",
        "GroupState", "GroupType", "Host", "Key", "LogDir", "Mechanism", "Mechanisms", "Message",
        "Metadata", "Name", "Path", "Problem",
        "Reason", "RequestedMetrics", "ServerAssignor", "StateFilters", "StatesFilter",
        "StatusDetail", "TransactionState", "TransactionalIdPattern", "TypesFilter",
        "UnknownStateFilters", "Value",
    ]

    /// The further text fields of the messages about cluster mirrors: cluster IDs, addresses, patterns, config keys and
    /// sentences.
    private static let mirrorTextFields: Set<Substring> = [
        "BootstrapServers", "ExcludedTopics", "FollowedConfigs", "IncludedTopics",
        "Problems", "SourceClusterId", "Summary", "Topics", "Uncertainties", "Uncertainty",
        "UpstreamClusterIds", "Warnings",
    ]

    @Test func `every protocol schema field that contains a name or an ID is typed as identifier`()
    {
        let schemas = SourceTree.shared.files.filter { $0.path.hasSuffix(".schema") }
        #expect(!schemas.isEmpty)
        for schema in schemas {
            var parents: [Int: Substring] = [:]
            for (index, line) in schema.lines.enumerated() {
                let words = line.split(separator: " ")
                guard words.count >= 2, words[0].hasSuffix(":") else { continue }
                let (name, depth) = (words[0].dropLast(), line.prefix { $0 == " " }.count)
                parents[depth] = name
                guard words[1].hasPrefix("string") || words[1].hasPrefix("[string]") else {
                    continue
                }
                let isTopicName = name == "Name" && parents[depth - 4]?.hasSuffix("Topics") == true
                let isMirrorText =
                    schema.path.contains("/ClusterMirrors/") && Self.mirrorTextFields.contains(name)
                #expect(
                    Self.textFields.contains(name) && !isTopicName || isMirrorText,
                    "\(schema.path):\(index + 1): \(name) must have the type identifier")
            }
        }
    }
}
