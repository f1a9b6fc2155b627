internal import Bytes
internal import Coordinators
internal import Groups
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for ListGroups (v0 to v5), which lists the groups that this broker coordinates. As in Kafka,
/// the list is not sorted.
///
/// - v4: filters by group state (KIP-518).
/// - v5: filters by group type (KIP-848).
enum ListGroupsHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: ListGroupsRequest = try scope.request()
        let context = scope.context
        // DESCRIBE on the cluster allows listing every group.
        let access = scope.access?.isAllowed(.describe) == true ? nil : scope.access
        let collector = ResultCollector<(error: ErrorCode, groups: [GroupListing])>(
            count: scope.shard.peers.count
        ) { results in
            let error = results.first { $0.error != .none }?.error ?? .none
            context.respond(response(error, results.flatMap(\.groups), wire))
        }
        let bound = LoopBound(collector, on: scope.shard.context.loop)
        for (index, peer) in scope.shard.peers.enumerated() {
            peer.runCoalesced { shard in
                var error = ErrorCode.none
                var groups: [GroupListing] = []
                for coordinator in shard.coordinatorManager.coordinatorsInOrder {
                    switch coordinator.rejection {
                    case nil:
                        groups += coordinator.stateMachine.listing
                    case .coordinatorLoadInProgress?: error = .coordinatorLoadInProgress
                    default: break
                    }
                }
                if access != nil { groups.removeAll { !access.canSee(.group, $0.id) } }
                let result = (error, groups)
                bound.runCoalesced { $0.record(index, result) }
            }
        }
    }

    private static func response(
        _ error: ErrorCode, _ groups: [GroupListing], _ wire: ListGroupsRequest
    ) -> ListGroupsResponse {
        let states = Set(wire.statesFilter.map { $0.lowercased() })
        let types = Set(wire.typesFilter.map { $0.lowercased() })
        var response = ListGroupsResponse(errorCode: error)
        response.groups.reserveCapacity(groups.count)
        for group in groups {
            guard states.isEmpty || states.contains(group.state.lowercased()),
                types.isEmpty || types.contains(group.type)
            else { continue }
            response.groups.append(
                .init(
                    groupID: group.id, protocolType: group.protocolType, groupState: group.state,
                    groupType: group.type))
        }
        return response
    }
}
