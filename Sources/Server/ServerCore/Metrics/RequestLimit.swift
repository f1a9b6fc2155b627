/// The limits on the cost of a request, as the metric `martlet_request_limit_reached_total` labels them.
public enum RequestLimit: String, CaseIterable, Sendable {
    /// The request had too many entries. See `RequestEntryLimits`.
    case entries = "request_entries"
    /// The request repeated an entry more than `RequestEntryLimits.repeatsMax` times.
    case repeats = "repeated_entries"
    /// The response exceeded `ResponseBudget.responseMax`.
    case responseSize = "response_size"
    /// The response had to wait for memory from the `ResponseBudget`.
    case responseWait = "response_wait"
    /// The response could not get response memory.
    case responseMemory = "response_memory"
    /// The client did not read its responses while response memory was exhausted.
    case slowReader = "slow_reader"
    /// The request would have added state while the node was close to its memory limit.
    case stateMemory = "state_memory"
    /// A fetch sent small record sets from their files instead of copying them.
    case fetchCopy = "fetch_copy"
    /// A fetch session exceeded a limit of `FetchSessionLimits`.
    case fetchSession = "fetch_session"
    /// Work was deferred to a later event loop iteration because it exceeded `TimeSliceScheduler.sliceMax`.
    case turnTime = "turn_time"
    /// Appends were deferred to a later event loop iteration because they exceeded `AppendWorkBudget.workMax`.
    case appendWork = "append_work"
}
