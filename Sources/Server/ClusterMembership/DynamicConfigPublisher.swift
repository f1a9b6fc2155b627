internal import Configuration
internal import Health
internal import Metadata
internal import Model
internal import Ports
package import ServerCore
internal import Telemetry

/// The component that passes changed broker configs to `DynamicBrokerConfig`, like Kafka's `DynamicConfigPublisher`.
/// Confined to the metadata loop.
///
/// A change that needs blocking I/O runs on a background thread. `MetadataPublisher` holds back the next image in the
/// meantime, so that the shards find the variables resolved and a starting broker serves no client with outdated
/// security settings.
package final class DynamicConfigPublisher {
    /// The longest time for which a change holds back metadata, for example while a name server does not respond.
    static let holdMax = Duration.seconds(5)

    private enum State {
        case idle
        /// A change is being applied, and the timer ends the hold.
        case holding(TimerID)
        /// A change is still being applied after `holdMax`.
        case overdue
    }

    private let node: Node
    private let loop: any EventLoop
    private var state = State.idle
    /// The dynamic configs of the last published metadata image, or nil before the first image.
    private var configs: DynamicConfigs?
    /// True if replayed config changes have not been applied yet.
    var hasChanges = true
    /// The owner of the node's sockets. Set before the loops start.
    package var listeners: (any ListenerManager)?
    /// Called when metadata may be published again. The argument is true if the shards have applied images in the
    /// meantime and must reload their settings.
    var released: ((_ isLate: Bool) -> Void)?
    /// Called with the advertised endpoints after the listeners may have changed.
    var endpointsChanged: (([Endpoint]) -> Void)?

    init(node: Node) {
        self.node = node
        loop = node.world.metadataLoop
    }

    /// True while metadata must not be published.
    var isHolding: Bool { if case .holding = state { true } else { false } }

    /// Starts to apply the configs in `image` if they have changed and no earlier change is in progress.
    func publish(_ image: MetadataImage) {
        guard hasChanges, case .idle = state else { return }
        hasChanges = false
        node.health.withSustainedFailures { $0.configsChanged() }
        let configs = DynamicConfigs(of: node.configuration.nodeID, in: image)
        if self.configs == nil, node.world.resolveSecretFiles != nil {
            scheduleSecretFileCheck(with: node.dynamicConfig.makeSecretFileWatch())
        }
        self.configs = configs
        if !node.dynamicConfig.applyWithoutBlocking(configs) { apply(configs) }
    }

    private func scheduleSecretFileCheck(with watch: RenewalWatch) {
        let me = LoopBound(self, on: loop)
        loop.scheduleTimer(at: loop.now + RenewalWatch.checkInterval) { [node] in
            node.dynamicConfig.checkSecretFiles(with: watch) { watch, areRenewed in
                me.post { $0.secretFilesChecked(with: watch, mustApply: areRenewed) }
            }
        }
    }

    private func secretFilesChecked(with watch: RenewalWatch, mustApply: Bool) {
        guard mustApply, let configs else { return scheduleSecretFileCheck(with: watch) }
        guard case .idle = state else {
            // Retry later, because the reconfiguration that is in progress may have read the old secrets.
            loop.scheduleTimer(at: loop.now + RenewalWatch.checkInterval) { [weak self] in
                self?.secretFilesChecked(with: watch, mustApply: true)
            }
            return
        }
        node.health.withSustainedFailures { $0.configsChanged() }
        apply(configs)
        scheduleSecretFileCheck(with: watch)
    }

    private func apply(_ configs: DynamicConfigs) {
        guard let listeners else {
            preconditionFailure("The listeners must be set before metadata is published.")
        }
        state = .holding(
            loop.scheduleTimer(at: loop.now + Self.holdMax) { [weak self] in self?.holdExpired() })
        let me = LoopBound(self, on: loop)
        node.dynamicConfig.apply(configs, to: listeners) { me.post { $0.applied() } }
    }

    private func holdExpired() {
        node.log.warn(
            "dynamicConfigDelayed",
            [
                "cause":
                    "A dynamic config change has not been applied after \(Self.holdMax.inMilliseconds) ms.",
                "remedy": Remedy.checkConfigReferences,
            ])
        state = .overdue
        released?(false)
    }

    private func applied() {
        let isLate = !isHolding
        if case .holding(let timer) = state { loop.cancelTimer(timer) }
        state = .idle
        endpointsChanged?(node.boundConfiguration.advertisedListeners)
        released?(isLate)
    }
}
