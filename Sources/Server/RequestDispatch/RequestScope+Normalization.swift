internal import Bytes
internal import Model
internal import RequestPipeline
internal import Wire
internal import WireMessages

extension RequestScope {
    /// The scope for the request as Kafka reads it before authorization. For these APIs Kafka puts the entries into a
    /// map or a set, so only the last of several entries with the same key counts. It also closes the connection if an
    /// ACL field has the code UNKNOWN.
    var normalized: RequestScope {
        get throws(DecodeError) {
            switch context.header.apiKey {
            case .deleteRecords:
                return try changing(DeleteRecordsRequest.self) {
                    $0.topics = $0.topics.partitionMap(\.name, \.partitions, \.partitionIndex)
                }
            case .deleteGroups:
                return try changing(DeleteGroupsRequest.self) {
                    $0.groupsNames = $0.groupsNames.lastOfEach { $0 }
                }
            case .listTransactions:
                return try changing(ListTransactionsRequest.self) {
                    $0.stateFilters = $0.stateFilters.lastOfEach { $0 }
                }
            case .describeAcls, .createAcls, .deleteAcls:
                guard try !aclCodes.contains(0) else { throw .invalidValue("ACL code") }
                return self
            default: return self
            }
        }
    }

    private func changing<Request: RequestMessage>(
        _ type: Request.Type, _ change: (inout Request) -> Void
    ) throws(DecodeError) -> RequestScope {
        var request: Request = try self.request()
        change(&request)
        var scope = self
        scope.authorizedRequest = request
        return scope
    }

    /// The resource types, pattern types, operations and permission types of an ACL request.
    private var aclCodes: [Int8] {
        get throws(DecodeError) {
            if context.header.apiKey == .createAcls {
                return try request(CreateAclsRequest.self).creations.flatMap {
                    [$0.resourceType, $0.resourcePatternType, $0.operation, $0.permissionType]
                }
            }
            if context.header.apiKey == .deleteAcls {
                return try request(DeleteAclsRequest.self).filters.flatMap {
                    [$0.resourceTypeFilter, $0.patternTypeFilter, $0.operation, $0.permissionType]
                }
            }
            let filter: DescribeAclsRequest = try request()
            return [
                filter.resourceTypeFilter, filter.patternTypeFilter, filter.operation,
                filter.permissionType,
            ]
        }
    }
}

extension Array {
    /// Returns the last element of each key, at the position of the key's first element.
    package func lastOfEach<Key: Hashable>(_ key: (Element) -> Key) -> [Element] {
        combining(by: key) { $0 = $1 }
    }

    /// Returns the topic entries of a message as a map by partition would hold them. The result has one entry for each
    /// topic that has partitions, and that entry has the last of the entries of each partition.
    package func partitionMap<Topic: Hashable, Partition>(
        _ topic: (Element) -> Topic, _ partitions: WritableKeyPath<Element, [Partition]>,
        _ index: (Partition) -> Int32
    ) -> [Element] {
        var topics = filter { !$0[keyPath: partitions].isEmpty }
            .combining(by: topic) { $0[keyPath: partitions] += $1[keyPath: partitions] }
        for position in topics.indices {
            topics[position][keyPath: partitions] = topics[position][keyPath: partitions]
                .lastOfEach(index)
        }
        return topics
    }

    func combining<Key: Hashable>(
        by key: (Element) -> Key, _ combine: (inout Element, Element) -> Void
    ) -> [Element] {
        guard count > 1 else { return self }
        var positions: [Key: Int] = [:]
        var combined: [Element] = []
        for element in self {
            if let position = positions[key(element)] {
                combine(&combined[position], element)
            } else {
                positions[key(element)] = combined.count
                combined.append(element)
            }
        }
        return combined
    }
}
