internal import Client
internal import Model

/// The transactions of a producer test, which its records know nothing of: the coordinator hears of their ends here.
struct PerfTransactions: Sendable {
    typealias Identity = (id: ProducerID, epoch: Int16)

    private let id: Identifier
    private let admin: Admin
    /// How long records are gathered in one.
    let length: Duration
    /// Who writes the first.
    let first: Identity

    /// How long the coordinator waits for an end before it aborts.
    private static let patience = Duration.seconds(60)

    init(_ id: Identifier, length: Duration, _ admin: Admin) async throws(ToolFailure) {
        self.id = id
        self.length = length
        self.admin = admin
        first = try await reporting { () async throws(ClientError) in
            try await admin.beginProducer(of: id, timeout: length + Self.patience)
        }
    }

    /// Commits, and tells as who to go on.
    func commit(
        _ producer: Identity, then: @escaping @Sendable (Result<Identity, ClientError>) -> Void
    ) {
        Task {
            do throws(ClientError) {
                then(.success(try await admin.commitTransaction(of: id, by: producer)))
            } catch {
                then(.failure(error))
            }
        }
    }
}
