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
        let exchange = scope.exchange
        // DESCRIBE on the cluster allows listing every group.
        let access = scope.access?.isAllowed(.describe) == true ? nil : scope.access
        let gather = ListingGather(missing: scope.shard.peers.count) { error, groups in
            exchange.respond(response(error, groups, wire))
        }
        let bound = LoopBound(gather, on: scope.shard.context.loop)
        for peer in scope.shard.peers {
            peer.run { shard in
                var error = ErrorCode.none
                var groups: [GroupListing] = []
                for coordinator in shard.coordinatorManager.coordinatorsInOrder {
                    switch coordinator.refusal {
                    case nil:
                        groups += coordinator.mind.listing.filter { access.canSee(.group, $0.id) }
                    case .coordinatorLoadInProgress?: error = .coordinatorLoadInProgress
                    default: break
                    }
                }
                let (found, problem) = (groups, error)
                bound.run { $0.take(found, problem) }
            }
        }
    }

    private static func response(
        _ error: ErrorCode, _ groups: [GroupListing], _ wire: ListGroupsRequest
    ) -> ListGroupsResponse {
        let states = Set(wire.statesFilter.map { $0.lowercased() })
        let types = Set(wire.typesFilter.map { $0.lowercased() })
        var response = ListGroupsResponse()
        response.errorCode = error
        for group in groups {
            guard states.isEmpty || states.contains(group.state.lowercased()),
                types.isEmpty || types.contains(group.type)
            else { continue }
            var shown = ListGroupsResponse.ListedGroup()
            shown.groupID = group.id
            shown.protocolType = group.protocolType
            shown.groupState = group.state
            shown.groupType = group.type
            response.groups.append(shown)
        }
        return response
    }
}

/// A collector for the group listings of all shards. Used only on the event loop that received the request.
private final class ListingGather {
    private var missing: Int
    private var groups: [GroupListing] = []
    private var error = ErrorCode.none
    private let finish: (ErrorCode, [GroupListing]) -> Void

    init(missing: Int, finish: @escaping (ErrorCode, [GroupListing]) -> Void) {
        self.missing = missing
        self.finish = finish
    }

    func take(_ found: [GroupListing], _ problem: ErrorCode) {
        groups += found
        if problem != .none { error = problem }
        missing -= 1
        if missing == 0 { finish(error, groups.sorted { $0.id < $1.id }) }
    }
}
