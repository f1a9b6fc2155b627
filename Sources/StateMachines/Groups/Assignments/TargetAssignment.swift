internal import Model

/// The target assignment of each member of a group for one group epoch.
public struct TargetAssignment<Assignment: Equatable & Sendable>: Equatable, Sendable {
    let group: Identifier
    let number: UInt64
    let epoch: Int32
    private var assignments: [Identifier: Assignment] = [:]
    /// The target assignments of static members. They are keyed by instance ID, because a static member may rejoin with
    /// a new member ID before the target is applied.
    private var staticAssignments: [Identifier: Assignment] = [:]

    init(group: Identifier, number: UInt64, epoch: Int32) {
        self.group = group
        self.number = number
        self.epoch = epoch
    }

    mutating func setAssignment(_ share: Assignment, to member: Identifier, _ instance: Identifier?)
    {
        if let instance { staticAssignments[instance] = share } else { assignments[member] = share }
    }

    /// Returns a member's target assignment, or nil if it was not in the group when the computation started.
    func assignment(of member: Identifier, _ instance: Identifier?) -> Assignment? {
        if let instance { staticAssignments[instance] } else { assignments[member] }
    }
}

/// Tracks the target assignment computation that is in flight for each group, identified by a task number.
struct InFlightTargetAssignments: Sendable {
    private var inFlightTargets: [Identifier: UInt64] = [:]
    private var next: UInt64 = 1

    /// Registers a target assignment computation and returns its task number, or nil if the group already has one in
    /// flight.
    mutating func begin(_ group: Identifier) -> UInt64? {
        guard inFlightTargets[group] == nil else { return nil }
        inFlightTargets[group] = next
        defer { next += 1 }
        return next
    }

    /// Unregisters a target assignment computation. Returns false if its group was deleted in the meantime.
    mutating func end(_ group: Identifier, _ number: UInt64) -> Bool {
        guard inFlightTargets[group] == number else { return false }
        inFlightTargets[group] = nil
        return true
    }

    mutating func remove(_ group: Identifier) { inFlightTargets[group] = nil }
}
