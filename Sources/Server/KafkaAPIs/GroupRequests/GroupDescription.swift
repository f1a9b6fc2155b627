internal import Bytes
internal import Coordinators
internal import Groups
internal import InternalRecords
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Wire

/// One group's entry in the describe response for classic, consumer, share or streams groups.
protocol GroupDescription: Sendable {
    init()
    var groupID: Identifier { get set }
    var errorCode: ErrorCode { get set }
    var errorMessage: String? { get set }
    var authorizedOperations: Int32 { get set }
    var encodedHistory: SharedBytes? { get set }
    /// The topics in the members' assignments, or in the topology of a streams group. The client needs the DESCRIBE
    /// permission on all of these topics.
    var topicNames: [Identifier] { get }
    /// The topics to which the members subscribe by name.
    var subscribedTopics: Set<Identifier> { get }
    /// Removes `topics` from the members' subscriptions in the description. The broker uses this method to hide
    /// subscribed topics that the client is not authorized to describe. As in Kafka, such a topic does not make the
    /// request fail if the topic appears only in a subscription.
    mutating func removeSubscriptions(to topics: Set<Identifier>)
}

extension GroupDescription {
    /// Empty, because the description of a classic group or a streams group has no subscriptions.
    var subscribedTopics: Set<Identifier> { [] }

    mutating func removeSubscriptions(to topics: Set<Identifier>) {}

    /// Creates an entry that has only a group ID and an error code.
    init(_ groupID: Identifier, error: ErrorCode) {
        self.init()
        self.groupID = groupID
        errorCode = error
    }

    /// Sets the error for a group ID that is empty, that is unknown, or that belongs to a group of another type.
    mutating func setNotFound(asGroupOfType type: String, in coordinator: GroupCoordinator) {
        errorCode = groupID.isEmpty ? .invalidGroupId : .groupIdNotFound
        errorMessage =
            coordinator.stateMachine.exists(groupID)
            ? "Group \(groupID) is not a \(type) group." : "Group \(groupID) not found."
    }
}

/// The fields that the four group describe requests have in common.
protocol GroupDescribeRequest: RequestMessage {
    var groupIDs: [Identifier] { get }
    var includeAuthorizedOperations: Bool { get }
    var includeHistory: Bool { get }
}

extension RequestScope {
    /// Describes each requested group on its coordinator, once the group's pending writes are committed, and responds.
    ///
    /// - Parameters:
    ///   - entries: The field of the response that receives the descriptions, in request order.
    ///   - isSupported: False if the group type is disabled. Every group then fails with UNSUPPORTED_VERSION.
    ///   - populate: Fills in the fields that are specific to the group type. It runs on the coordinator's loop.
    func describeGroups<Request: GroupDescribeRequest, Group: GroupDescription>(
        _ request: Request, into entries: WritableKeyPath<Request.Response, [Group]>,
        isSupported: Bool = true,
        populate: @escaping @Sendable (inout Group, GroupCoordinator) -> Void
    ) {
        let groupIDs = droppingExcessDuplicates(request.groupIDs)
        let respond = { [context] (groups: [Group]) in
            var response = Request.Response()
            response[keyPath: entries] = groups
            context.respond(response)
        }
        guard isSupported else {
            return respond(groupIDs.map { Group($0, error: .unsupportedVersion) })
        }
        let includesOperations = request.includeAuthorizedOperations
        let includesHistory = request.includeHistory
        let access = access
        GroupCoordinatorQuery<Group>.run(on: shard.coordinatorManager, groupIDs) { index, error in
            Group(groupIDs[index], error: error)
        } query: { coordinator, index, reply in
            let groupID = groupIDs[index]
            coordinator.whenCommitted(groupID) { error in
                var group = Group(groupID, error: error)
                guard error == .none else { return reply(group) }
                populate(&group, coordinator)
                if access != nil {
                    group.removeSubscriptions(
                        to: group.subscribedTopics.filter { !access.canSee(.topic, $0) })
                }
                guard access.mayDescribe(topics: group.topicNames) else {
                    var denied = Group(groupID, error: .topicAuthorizationFailed)
                    denied.errorMessage = RequestAuthorizer.hiddenTopicsMessage
                    return reply(denied)
                }
                if includesOperations, group.errorCode == .none {
                    group.authorizedOperations = access.operations(onGroup: groupID)
                }
                if includesHistory {
                    group.encodedHistory = GroupHistory.encoded(
                        of: groupID, in: coordinator.stateMachine, now: coordinator.context.loop.now
                    )
                }
                reply(group)
            }
        } finish: {
            respond($0)
        }
    }
}
