internal import Controller
internal import KRaftServer
internal import Model
internal import WireMessages

/// The handler for AllocateProducerIds (v0), with which a broker obtains a block of producer IDs from the active
/// controller (KIP-730).
enum AllocateProducerIdsHandler {
    static func handle(
        _ request: AllocateProducerIdsRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (AllocateProducerIdsResponse) -> Void
    ) {
        driver.execute { controller, _ throws(ControllerError) in
            try controller.allocateProducerIDs(
                to: BrokerID(request.brokerID), epoch: BrokerEpoch(request.brokerEpoch))
        } completion: { outcome in
            var response = AllocateProducerIdsResponse()
            switch outcome {
            case .success(let block):
                response.producerIDStart = block.lowerBound
                response.producerIDLen = Int32(block.count)
            case .failure(let error): response.errorCode = error.code
            }
            completion(response)
        }
    }
}
