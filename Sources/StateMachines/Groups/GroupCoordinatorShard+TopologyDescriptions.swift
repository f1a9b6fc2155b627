public import Bytes
internal import InternalRecords
internal import Metadata
public import Model

/// The built-in store for the topology descriptions of streams groups (KIP-1331, docs/design/coordinators.md).
extension GroupCoordinatorShard {
    /// Handles a StreamsGroupTopologyDescriptionUpdate request. The response is sent once the description is committed.
    public mutating func updateTopologyDescription(
        _ request: TopologyDescriptionUpdate, _ ticket: RequestTicket, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            do throws(GroupRequestError) {
                context.reply(ticket, .error(.none), afterWriting: try shard.records(for: request))
            } catch {
                context.reply(ticket, .error(error.code, error.message))
            }
        }
    }

    /// Returns the encoded description of a streams group's current topology, or nil if no member has sent it.
    public func topologyDescription(ofStreams group: Identifier) -> SharedBytes? {
        streams.groups[group]?.topology?.encodedDescription
    }

    /// Validates an update, and returns the records that store it. An unchanged description needs no record.
    private func records(
        for request: TopologyDescriptionUpdate
    ) throws(GroupRequestError) -> [GroupRecord] {
        guard let group = streams.groups[request.groupID], group.members[request.memberID] != nil,
            var topology = group.topology
        else {
            throw GroupRequestError(
                .unknownMemberId,
                "Member \(request.memberID) is not a member of group \(request.groupID).")
        }
        guard request.topologyEpoch == topology.epoch else {
            throw GroupRequestError(
                .invalidRequest,
                "The description has topology epoch \(request.topologyEpoch), but the group has "
                    + "topology epoch \(topology.epoch).")
        }
        guard request.description.count <= TopologyDescriptionUpdate.bytesMax else {
            throw GroupRequestError(
                .streamsTopologyDescriptionUpdateFailed,
                "The topology description has \(request.description.count) bytes, and the limit is "
                    + "\(TopologyDescriptionUpdate.bytesMax). Set topology.description.push.enabled=false."
            )
        }
        guard request.description != topology.encodedDescription else { return [] }
        topology.encodedDescription = request.description
        return [.streams(StreamsGroupRecordFactory.topologyRecord(group.id, topology))]
    }
}
