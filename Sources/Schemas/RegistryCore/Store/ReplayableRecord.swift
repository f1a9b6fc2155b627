public import Bytes
internal import Model
internal import TextFormats

/// A record of the schemas topic that is ready to be replayed. Decoding is a separate step, so that it needs no lock.
public struct ReplayableRecord: Sendable {
    /// The highest ID that is recovered from a corrupt record. Reserving a higher ID could exhaust the ID range.
    private static let salvagedIDMax: Int32 = 1 << 30

    /// The decoded record, or the error if the record is corrupt. The record is nil if it has no effect.
    let result: Result<RegistryRecord?, RegistryError>
    /// The schema ID found in a corrupt record. Clients may already use this ID, so it must not be assigned again.
    private(set) var salvagedID: (id: Int32, context: Identifier)?

    public init(key: SharedBytes, value: SharedBytes?) {
        result = Result { () throws(RegistryError) in
            try RegistryRecord.decode(key: key, value: value)
        }
        guard case .failure = result, let json = value.flatMap(JSONValue.init(bytes:)),
            let id = json["id"]?.int32, id <= Self.salvagedIDMax
        else { return }
        salvagedID = (id, Subject(json["subject"]?.string ?? "").context)
    }
}
