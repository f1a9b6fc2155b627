package import Model
internal import Ports
internal import ServerCore

/// A scatter-gather query over the coordinators of several groups. The results arrive on the calling loop, in request
/// order.
package enum GroupCoordinatorQuery<Output: Sendable> {
    package typealias Reply = @Sendable (Output) -> Void

    /// Runs `query` on each group's coordinator. `query` must reply exactly once, possibly later. `onRejection` builds
    /// the result for a group whose coordinator is not available on this broker.
    package static func run(
        on home: CoordinatorManager, _ groups: [Identifier],
        onRejection: @escaping @Sendable (Int, ErrorCode) -> Output,
        query: @escaping @Sendable (GroupCoordinator, Int, @escaping Reply) -> Void,
        finish: @escaping ([Output]) -> Void
    ) {
        let gather = LoopBound(
            ResultCollector(count: groups.count, finish: finish), on: home.context.loop)
        for (index, group) in groups.enumerated() {
            let reply: Reply = { result in gather.run { $0.record(index, result) } }
            home.withGroupCoordinator(group, onRejection: { reply(onRejection(index, $0)) }) {
                query($0, index, reply)
            }
        }
    }
}
