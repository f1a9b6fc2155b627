/// A fetch request that may be waiting for records.
public protocol ParkedFetch: AnyObject {
    /// True once the fetch has produced its response.
    var isCompleted: Bool { get }
    /// Responds now with the available records, because the client has sent another request or has disconnected.
    func interrupt()
    /// Breaks the reference cycles between this fetch and its wake-up sources when a simulated process ends.
    func processEnded()
}
