internal import Bytes
internal import Model
internal import Ports
internal import Wire

/// A request that is queued or in flight on a `PeerConnection`.
struct PeerRequest {
    let correlationID: Int32
    let key: ApiKey
    let versions: ClosedRange<Int16>
    /// The caller's timeout, before backoff.
    let timeout: Duration
    var timer: TimerID
    let encode: (Int16) throws(EncodeError) -> SharedBytes
    let finish: (Result<SharedBytes, PeerError>, Int16) -> Void
    /// The API version in which the request was sent, or nil while it is queued.
    var sentVersion: Int16?
    var sentAt = Instant.zero

    /// Encodes the request in the newest version that the peer supports, and returns the frame and that version.
    func frame(for offered: PeerAPIVersions) -> Result<(SharedBytes, Int16), PeerError> {
        guard let version = offered.latestUsableVersion(of: versions, for: key) else {
            return .failure(.unsupportedVersion(key))
        }
        do throws(EncodeError) {
            return .success((try encode(version), version))
        } catch {
            return .failure(.unencodable(error))
        }
    }
}
