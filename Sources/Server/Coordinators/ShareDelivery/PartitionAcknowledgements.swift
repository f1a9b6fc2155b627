internal import Groups
internal import Metadata
package import Model
internal import Ports
package import ServerCore
package import Shares
internal import WireMessages

/// A request's acknowledgements for one partition.
package struct PartitionAcknowledgements: Sendable {
    package let key: PartitionKey
    /// The parsed acknowledgements, or nil if they are invalid.
    let acknowledgements: ShareAcknowledgement?

    package init(_ key: PartitionKey, _ batches: [AcknowledgementBatch], mayRenew: Bool) {
        self.key = key
        let acknowledgements = ShareAcknowledgement(batches)
        self.acknowledgements =
            acknowledgements?.isRenewal == true && !mayRenew ? nil : acknowledgements
    }
}

extension SharePartitionManager {
    /// Applies a member's acknowledgements to the partitions that this broker leads. `done` runs on this loop once they
    /// are persisted, with one result per partition.
    package func acknowledge(
        _ entries: [PartitionAcknowledgements], by member: ShareSessionKey,
        _ access: RequestAuthorizer?,
        _ done: @escaping ([SharePartitionResult]) -> Void
    ) {
        let collector = ResultCollector<SharePartitionResult>(count: entries.count, finish: done)
        let boundCollector = LoopBound(collector, on: context.loop)
        for (index, entry) in entries.enumerated() {
            if let rejection = shareAccessError(of: entry.key, access) {
                collector.record(index, SharePartitionResult(error: rejection))
            } else if let acknowledgements = entry.acknowledgements {
                peers[context.node.shardIndex(of: entry.key)].run { shares in
                    shares.acknowledge(acknowledgements, of: entry.key, by: member) { result in
                        boundCollector.run { $0.record(index, result) }
                    }
                }
            } else {
                collector.record(index, SharePartitionResult(error: .invalidRequest))
            }
        }
    }

    /// Returns an error if the partition is unknown or the member is not authorized to read it, or else nil.
    package func shareAccessError(of key: PartitionKey, _ access: RequestAuthorizer?) -> ErrorCode?
    {
        guard let topic = context.image.topic(key.topicID) else { return .unknownTopicId }
        guard access?.authorize(.read, .topic, topic.name) != false else {
            return .topicAuthorizationFailed
        }
        return topic.partition(key.partition) == nil ? .unknownTopicOrPartition : nil
    }

    /// Validates and authorizes a share request's group and member ID. Returns the member or the top-level error.
    package func shareMember(
        _ group: Identifier?, _ id: Identifier?, _ access: RequestAuthorizer?
    ) -> Result<ShareSessionKey, ShareRequestError> {
        guard context.servesShareGroups else {
            return .failure(ShareRequestError(code: .unsupportedVersion))
        }
        guard let group else { return .failure(ShareRequestError(code: .invalidRequest)) }
        guard access?.authorize(.read, .group, group) != false else {
            return .failure(ShareRequestError(code: .groupAuthorizationFailed))
        }
        guard let id, !id.isEmpty, id.utf8.count <= ShareHeartbeat.memberIDBytesMax else {
            return .failure(ShareRequestError(code: .invalidRequest))
        }
        return .success(ShareSessionKey(group: group, id: id))
    }
}

package struct ShareRequestError: Error {
    package let code: ErrorCode
}
