internal import InternalRecords
internal import Metadata
public import Model

extension Controller {
    /// Handles AllocateProducerIds: reserves a unique block of producer ids for a broker.
    public func allocateProducerIDs(
        to broker: BrokerID, epoch: BrokerEpoch
    ) throws(ControllerError) -> ControllerResult<Range<Int64>> {
        _ = try validatedRegistration(broker, epoch)
        let first = image.nextProducerID.rawValue
        guard first <= .max - ControllerSettings.producerIDBlock else {
            throw ControllerError(.unknownServerError, "Producer ids are exhausted")
        }
        let record = ProducerIdsRecord(
            brokerID: broker.rawValue, brokerEpoch: epoch.rawValue,
            nextProducerID: first + ControllerSettings.producerIDBlock)
        return ControllerResult([.producerIds(record)], first..<record.nextProducerID)
    }
}
