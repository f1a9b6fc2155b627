internal import Metadata
internal import Model
internal import Ports
internal import Shares
internal import WireMessages

/// What a request says of the records of one partition.
struct ShareWords: Sendable {
    let key: PartitionKey
    /// Nil if it makes no sense.
    let words: ShareAcknowledgement?

    init(_ key: PartitionKey, _ batches: [AcknowledgementBatch], mayRenew: Bool) {
        self.key = key
        let words = ShareAcknowledgement(batches)
        self.words = words?.isRenewal == true && !mayRenew ? nil : words
    }
}

extension Shard {
    /// Has the leaders here take what a member says of its records. `done` runs on this loop when all of it is stored,
    /// with an answer for each partition.
    func acknowledge(
        _ all: [ShareWords], by member: ShareMember, _ access: Access?,
        _ done: @escaping ([ShareAnswer]) -> Void
    ) {
        let gather = Gather<ShareAnswer>(count: all.count, finish: done)
        let home = LoopBound(gather, on: loop)
        for (index, one) in all.enumerated() {
            if let refusal = shareRefusal(of: one.key, access) {
                gather.take(index, ShareAnswer(error: refusal))
            } else if let words = one.words {
                peers[node.shardIndex(of: one.key)].run { shard in
                    shard.shares.acknowledge(words, of: one.key, by: member) { answer in
                        home.run { $0.take(index, answer) }
                    }
                }
            } else {
                gather.take(index, ShareAnswer(error: .invalidRequest))
            }
        }
    }

    /// Why a member may have nothing of a partition; nil if it may.
    func shareRefusal(of key: PartitionKey, _ access: Access?) -> ErrorCode? {
        guard let topic = image.topic(key.topicID) else { return .unknownTopicId }
        guard access?.may(.read, .topic, topic.name) != false else {
            return .topicAuthorizationFailed
        }
        return topic.partition(key.partition) == nil ? .unknownTopicOrPartition : nil
    }

    /// Why a request of a share group is refused as a whole; else its member.
    func shareMember(
        _ group: Identifier?, _ id: Identifier?, _ access: Access?
    ) -> Result<ShareMember, ShareRequestRefusal> {
        guard servesShareGroups else {
            return .failure(ShareRequestRefusal(code: .unsupportedVersion))
        }
        guard let group else { return .failure(ShareRequestRefusal(code: .invalidRequest)) }
        guard access?.may(.read, .group, group) != false else {
            return .failure(ShareRequestRefusal(code: .groupAuthorizationFailed))
        }
        // As long as a UUID in its longer form (KIP-932).
        guard let id, !id.isEmpty, id.utf8.count <= 36 else {
            return .failure(ShareRequestRefusal(code: .invalidRequest))
        }
        return .success(ShareMember(group: group, id: id))
    }
}

struct ShareRequestRefusal: Error {
    let code: ErrorCode
}
