internal import Diagnostics
internal import TextFormats

extension Call {
    /// Returns the findings about the records that the running brokers have set aside.
    func setAsideRecords() async throws -> JSONValue {
        object(["findings": try await identity.setAsideFindings.value().map(Self.json)])
    }
}
