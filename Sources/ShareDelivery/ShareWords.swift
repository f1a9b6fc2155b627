internal import Metadata
package import Model
internal import Ports
package import ServerCore
package import Shares
internal import WireMessages

/// A request's acknowledgements for one partition.
package struct ShareWords: Sendable {
    package let key: PartitionKey
    /// The parsed acknowledgements, or nil if they are invalid.
    let words: ShareAcknowledgement?

    package init(_ key: PartitionKey, _ batches: [AcknowledgementBatch], mayRenew: Bool) {
        self.key = key
        let words = ShareAcknowledgement(batches)
        self.words = words?.isRenewal == true && !mayRenew ? nil : words
    }
}

extension ShardShares {
    /// Applies a member's acknowledgements to the partitions that this broker leads. `done` runs on this loop once they
    /// are persisted, with one result per partition.
    package func acknowledge(
        _ all: [ShareWords], by member: ShareMember, _ access: Access?,
        _ done: @escaping ([ShareAnswer]) -> Void
    ) {
        let gather = Gather<ShareAnswer>(count: all.count, finish: done)
        let home = LoopBound(gather, on: context.loop)
        for (index, one) in all.enumerated() {
            if let refusal = shareRefusal(of: one.key, access) {
                gather.take(index, ShareAnswer(error: refusal))
            } else if let words = one.words {
                peers[context.node.shardIndex(of: one.key)].run { shares in
                    shares.acknowledge(words, of: one.key, by: member) { answer in
                        home.run { $0.take(index, answer) }
                    }
                }
            } else {
                gather.take(index, ShareAnswer(error: .invalidRequest))
            }
        }
    }

    /// Returns an error if the partition is unknown or the member is not authorized to read it, or else nil.
    package func shareRefusal(of key: PartitionKey, _ access: Access?) -> ErrorCode? {
        guard let topic = context.image.topic(key.topicID) else { return .unknownTopicId }
        guard access?.may(.read, .topic, topic.name) != false else {
            return .topicAuthorizationFailed
        }
        return topic.partition(key.partition) == nil ? .unknownTopicOrPartition : nil
    }

    /// Validates and authorizes a share request's group and member ID. Returns the member or the top-level error.
    package func shareMember(
        _ group: Identifier?, _ id: Identifier?, _ access: Access?
    ) -> Result<ShareMember, ShareRequestRefusal> {
        guard context.servesShareGroups else {
            return .failure(ShareRequestRefusal(code: .unsupportedVersion))
        }
        guard let group else { return .failure(ShareRequestRefusal(code: .invalidRequest)) }
        guard access?.may(.read, .group, group) != false else {
            return .failure(ShareRequestRefusal(code: .groupAuthorizationFailed))
        }
        // The limit is the length of a UUID in its canonical form (KIP-932).
        guard let id, !id.isEmpty, id.utf8.count <= 36 else {
            return .failure(ShareRequestRefusal(code: .invalidRequest))
        }
        return .success(ShareMember(group: group, id: id))
    }
}

package struct ShareRequestRefusal: Error {
    package let code: ErrorCode
}
