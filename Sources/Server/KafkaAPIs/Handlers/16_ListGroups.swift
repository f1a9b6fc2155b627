internal import Bytes
internal import Coordinators
internal import Groups
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for ListGroups (v0 to v5), which lists the groups that this broker coordinates.
///
/// - v4: filters by group state (KIP-518).
/// - v5: filters by group type (KIP-848).
enum ListGroupsHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: ListGroupsRequest = try scope.request()
        let context = scope.context
        // DESCRIBE on the cluster allows listing every group.
        let access = scope.access?.isAllowed(.describe) == true ? nil : scope.access
        let collector = GroupListingCollector(pendingCount: scope.shard.peers.count) {
            error, groups in
            context.respond(response(error, groups, wire))
        }
        let bound = LoopBound(collector, on: scope.shard.context.loop)
        for peer in scope.shard.peers {
            peer.run { shard in
                var error = ErrorCode.none
                var groups: [GroupListing] = []
                for coordinator in shard.coordinatorManager.coordinatorsInOrder {
                    switch coordinator.rejection {
                    case nil:
                        groups += coordinator.stateMachine.listing.filter {
                            access.canSee(.group, $0.id)
                        }
                    case .coordinatorLoadInProgress?: error = .coordinatorLoadInProgress
                    default: break
                    }
                }
                let (found, problem) = (groups, error)
                bound.run { $0.record(found, problem) }
            }
        }
    }

    private static func response(
        _ error: ErrorCode, _ groups: [GroupListing], _ wire: ListGroupsRequest
    ) -> ListGroupsResponse {
        let states = Set(wire.statesFilter.map { $0.lowercased() })
        let types = Set(wire.typesFilter.map { $0.lowercased() })
        var response = ListGroupsResponse(errorCode: error)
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

/// A collector for the group listings of all shards. Used only on the event loop that received the request.
private final class GroupListingCollector {
    private var pendingCount: Int
    private var groups: [GroupListing] = []
    private var error = ErrorCode.none
    private let finish: (ErrorCode, [GroupListing]) -> Void

    init(pendingCount: Int, finish: @escaping (ErrorCode, [GroupListing]) -> Void) {
        self.pendingCount = pendingCount
        self.finish = finish
    }

    func record(_ found: [GroupListing], _ problem: ErrorCode) {
        groups += found
        if problem != .none { error = problem }
        pendingCount -= 1
        if pendingCount == 0 { finish(error, groups.sorted { $0.id < $1.id }) }
    }
}
