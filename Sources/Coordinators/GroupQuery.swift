package import Model
internal import Ports
internal import ServerCore

/// A scatter-gather query over the coordinators of several groups. The results arrive on the calling loop, in request
/// order.
package enum GroupQuery<Answer: Sendable> {
    package typealias Reply = @Sendable (Answer) -> Void

    /// Runs `ask` on each group's coordinator. `ask` must reply exactly once, possibly later. `refused` builds the
    /// result for a group whose coordinator is not available on this broker.
    package static func run(
        on home: CoordinatorManager, _ groups: [Identifier],
        refused: @escaping @Sendable (Int, ErrorCode) -> Answer,
        ask: @escaping @Sendable (GroupCoordinator, Int, @escaping Reply) -> Void,
        finish: @escaping ([Answer]) -> Void
    ) {
        let gather = LoopBound(Gather(count: groups.count, finish: finish), on: home.context.loop)
        for (index, group) in groups.enumerated() {
            let reply: Reply = { answer in gather.run { $0.take(index, answer) } }
            home.coordinate(group, refused: { reply(refused(index, $0)) }) {
                ask($0, index, reply)
            }
        }
    }
}
