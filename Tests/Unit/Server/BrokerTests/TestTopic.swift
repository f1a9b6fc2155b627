import InternalRecords
import Metadata
import Model

@testable import RequestDispatch
@testable import ServerCore

extension Shard {
    /// Applies the metadata of a new topic whose partitions have replicas on brokers 1 and 2. The first broker in `isr`
    /// is the leader.
    ///
    /// - Parameter directory: The log directory that the metadata assigns to the replicas of broker 1.
    func applyTopic(
        named name: Identifier, _ id: TopicID, partitionCount: Int32 = 1, isr: [Int32],
        in directory: DirectoryID = .unassigned
    ) throws {
        var (next, delta) = (context.image, MetadataDelta(from: context.image))
        var topic = TopicRecord()
        (topic.name, topic.topicID) = (name, id.uuid)
        delta.add(try next.apply(.topic(topic)))
        for number in 0..<partitionCount {
            var record = PartitionRecord()
            (record.topicID, record.partitionID) = (id.uuid, number)
            (record.replicas, record.isr, record.leader) = ([1, 2], isr, isr[0])
            (record.leaderEpoch, record.partitionEpoch) = (0, 0)
            record.directories = [directory.uuid, DirectoryID.unassigned.uuid]
            delta.add(try next.apply(.partition(record)))
        }
        apply(next, delta)
    }
}
