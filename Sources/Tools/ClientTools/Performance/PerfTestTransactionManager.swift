internal import Client
internal import ClientAdmin
internal import Model
internal import ToolKit

/// The transaction manager of the producer performance test. It initializes the producer ID and commits transactions
/// through the admin client, separately from the produce path.
struct PerfTestTransactionManager: Sendable {
    typealias ProducerIDAndEpoch = (id: ProducerID, epoch: Int16)

    private let id: Identifier
    private let admin: Admin
    /// How long the producer adds records to a transaction before it commits.
    let length: Duration
    /// The producer ID and epoch of the first transaction.
    let first: ProducerIDAndEpoch

    /// The margin that is added to the transaction duration to form the transaction timeout.
    private static let timeoutMargin = Duration.seconds(60)

    init(_ id: Identifier, length: Duration, _ admin: Admin) async throws(ToolFailure) {
        self.id = id
        self.length = length
        self.admin = admin
        first = try await mapClientError { () async throws(ClientError) in
            try await admin.initProducerID(of: id, timeout: length + Self.timeoutMargin)
        }
    }

    /// Commits the open transaction and passes the producer ID and epoch for the next one to `then`.
    func commit(
        _ producer: ProducerIDAndEpoch,
        then: @escaping @Sendable (Result<ProducerIDAndEpoch, ClientError>) -> Void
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
