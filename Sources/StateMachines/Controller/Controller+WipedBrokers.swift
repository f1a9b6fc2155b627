internal import Metadata
public import Model

extension Controller {
    /// Fences brokers that are known to have lost their disks, and removes them from every ISR and ELR (decision 0146).
    ///
    /// The driver calls this method before the controller accepts any registration. Otherwise a restarted broker with
    /// an intact disk could register first and leave the ISR, and only the wiped replicas would remain eligible.
    public func fenceWipedBrokers(_ brokers: [BrokerID]) -> ControllerResult<Void> {
        var draft = draft
        for id in brokers {
            guard let registration = image.broker(id) else { continue }
            draft.handleUncleanShutdown(id)
            draft.fence(registration)
        }
        return ControllerResult(draft.records, ())
    }
}
