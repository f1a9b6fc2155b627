internal import Metadata
internal import Model
internal import ServerCore

extension ShardContext {
    /// Returns the broker to advertise as the controller, to which clients send admin requests. Every broker forwards
    /// those requests, so this broker returns its own ID: it is known to be alive, whereas the active controller may
    /// just have failed. A fenced broker is not in the broker list and returns another broker's ID.
    func advertisedController(on listener: String) -> BrokerID {
        if image.endpoint(of: nodeID, on: listener) != nil { return nodeID }
        return image.allBrokers.first { image.endpoint(of: $0.id, on: listener) != nil }?.id
            ?? .none
    }
}
