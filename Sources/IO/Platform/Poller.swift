internal import CPlatform

/// The events returned by one epoll wait. The waiting thread owns this buffer, so other threads can change the
/// registrations during the wait.
struct EpollEventBuffer {
    private var events = [martlet_event](
        repeating: martlet_event(token: 0, events: 0), count: Int(MARTLET_EVENTS_MAX))
    private(set) var count = 0

    subscript(index: Int) -> martlet_event { events[index] }

    /// Waits on a `Poller`'s descriptor. A negative timeout waits indefinitely.
    mutating func wait(on epoll: Int32, nanoseconds: Int64) {
        let found = unsafe events.withUnsafeMutableBufferPointer { buffer in
            // SAFETY: the kernel writes at most `buffer.count` events.
            unsafe martlet_epoll_wait(epoll, buffer.baseAddress, Int32(buffer.count), nanoseconds)
        }
        precondition(found >= 0, "epoll_wait failed")
        count = Int(found)
    }
}

/// An epoll instance with its wakeup eventfd and its table of registered event sources.
///
/// Only the thread that runs the loop iteration may access it, but waiting and signaling the eventfd are safe at any
/// time. Each event carries the slot and generation of its registration. An event for a canceled registration is
/// therefore dropped, even if the slot has been reused.
struct Poller: ~Copyable {
    private struct Slot {
        var source: (any EventSource)?
        var generation: UInt32 = 0
    }

    private static let wakeToken = UInt64.max

    private let epoll: OwnedDescriptor
    private let wakeupEvent: OwnedDescriptor
    private var slots: [Slot] = []
    private var freeSlots: [Int] = []

    init() throws(Errno) {
        let epoll = try OwnedDescriptor(opening: martlet_epoll_create())
        let wakeupEvent = try OwnedDescriptor(opening: martlet_eventfd())
        let flags = UInt32(MARTLET_READABLE) | MARTLET_EDGE_TRIGGERED
        try Errno.check(martlet_epoll_add(epoll.raw, wakeupEvent.raw, flags, Self.wakeToken))
        self.epoll = epoll
        self.wakeupEvent = wakeupEvent
    }

    /// The eventfd that any thread can signal to interrupt a wait.
    var wakeupDescriptor: Int32 { wakeupEvent.raw }

    /// The descriptor to wait on.
    var descriptor: Int32 { epoll.raw }

    /// Whether a wait would return events immediately.
    var hasEvents: Bool { martlet_has_events(epoll.raw) }

    /// Returns the source and readiness of an event, or nil for a wakeup or a canceled registration.
    func watcher(of event: martlet_event) -> (source: any EventSource, readiness: Readiness)? {
        let token = event.token
        guard token != Self.wakeToken else { return nil }
        let slot = Int(token & 0xffff_ffff)
        guard slots[slot].generation == UInt32(token >> 32) else { return nil }
        guard let source = slots[slot].source else { return nil }
        return (source, Readiness(rawValue: event.events))
    }

    mutating func watch(
        _ descriptor: Int32, _ events: UInt32, _ source: any EventSource
    ) throws(Errno) -> EventRegistration {
        let slot = freeSlots.popLast() ?? slots.count
        if slot == slots.count { slots.append(Slot()) }
        let watch = EventRegistration(slot: slot, generation: slots[slot].generation)
        do {
            try Errno.check(martlet_epoll_add(epoll.raw, descriptor, events, watch.token))
        } catch {
            freeSlots.append(slot)
            throw error
        }
        slots[slot].source = source
        return watch
    }

    func change(_ watch: EventRegistration, of descriptor: Int32, to events: UInt32) throws(Errno) {
        try Errno.check(martlet_epoll_modify(epoll.raw, descriptor, events, watch.token))
    }

    mutating func unwatch(_ watch: EventRegistration) {
        precondition(
            slots[watch.slot].generation == watch.generation,
            "the registration was already canceled")
        slots[watch.slot].source = nil
        slots[watch.slot].generation &+= 1
        freeSlots.append(watch.slot)
    }

    /// Cancels a registration and removes the descriptor from epoll explicitly, because the descriptor stays open.
    mutating func unwatch(_ watch: EventRegistration, of descriptor: Int32) {
        let result = martlet_epoll_remove(epoll.raw, descriptor)
        precondition(result == 0, "epoll_ctl failed to remove a registered descriptor")
        unwatch(watch)
    }

    /// Cancels all registrations and returns their sources.
    mutating func takeSources() -> [any EventSource] {
        let sources = slots.compactMap(\.source)
        for slot in slots.indices where slots[slot].source != nil {
            unwatch(EventRegistration(slot: slot, generation: slots[slot].generation))
        }
        return sources
    }
}
