internal import Metadata
internal import Model
internal import Ports
internal import Shares
internal import WireMessages

/// A request's acknowledgements for one partition.
struct PartitionAcknowledgements: Sendable {
    let key: PartitionKey
    /// The parsed acknowledgements, or nil if they are invalid.
    let acknowledgements: ShareAcknowledgement?

    init(_ key: PartitionKey, _ batches: [AcknowledgementBatch], mayRenew: Bool) {
        self.key = key
        let acknowledgements = ShareAcknowledgement(batches)
        self.acknowledgements =
            acknowledgements?.isRenewal == true && !mayRenew ? nil : acknowledgements
    }
}

extension Shard {
    /// Applies a member's acknowledgements to the partitions that this broker leads. `done` runs on this loop once they
    /// are persisted, with one result per partition.
    func acknowledge(
        _ entries: [PartitionAcknowledgements], by member: ShareSessionKey,
        _ access: RequestAuthorizer?,
        _ done: @escaping ([SharePartitionResult]) -> Void
    ) {
        let collector = ResultCollector<SharePartitionResult>(count: entries.count, finish: done)
        let boundCollector = LoopBound(collector, on: loop)
        for (index, entry) in entries.enumerated() {
            if let rejection = shareAccessError(of: entry.key, access) {
                collector.record(index, SharePartitionResult(error: rejection))
            } else if let acknowledgements = entry.acknowledgements {
                peers[node.shardIndex(of: entry.key)].run { shard in
                    shard.shares.acknowledge(acknowledgements, of: entry.key, by: member) {
                        result in
                        boundCollector.run { $0.record(index, result) }
                    }
                }
            } else {
                collector.record(index, SharePartitionResult(error: .invalidRequest))
            }
        }
    }

    /// Returns an error if the partition is unknown or the member is not authorized to read it, or else nil.
    func shareAccessError(of key: PartitionKey, _ access: RequestAuthorizer?) -> ErrorCode? {
        guard let topic = image.topic(key.topicID) else { return .unknownTopicId }
        guard access?.authorize(.read, .topic, topic.name) != false else {
            return .topicAuthorizationFailed
        }
        return topic.partition(key.partition) == nil ? .unknownTopicOrPartition : nil
    }

    /// Validates and authorizes a share request's group and member ID. Returns the member or the top-level error.
    func shareMember(
        _ group: Identifier?, _ id: Identifier?, _ access: RequestAuthorizer?
    ) -> Result<ShareSessionKey, ShareRequestError> {
        guard servesShareGroups else {
            return .failure(ShareRequestError(code: .unsupportedVersion))
        }
        guard let group else { return .failure(ShareRequestError(code: .invalidRequest)) }
        guard access?.authorize(.read, .group, group) != false else {
            return .failure(ShareRequestError(code: .groupAuthorizationFailed))
        }
        // The limit is the length of a UUID in its canonical form (KIP-932).
        guard let id, !id.isEmpty, id.utf8.count <= 36 else {
            return .failure(ShareRequestError(code: .invalidRequest))
        }
        return .success(ShareSessionKey(group: group, id: id))
    }
}

struct ShareRequestError: Error {
    let code: ErrorCode
}
