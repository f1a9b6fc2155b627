internal import LogStorage
package import Model
internal import Replication
internal import ServerCore

/// A range of offsets whose records are corrupt on this replica's disk. These records are never served.
package struct Hole: Equatable {
    package let from: Offset
    /// The first offset after the range.
    package let to: Offset
    /// True if no repair is in progress: no other replica has the records, or the repair is blocked until the next
    /// scrub round.
    package var isLeft = false
    /// True if the range is waiting for the scrubber, because a read hit it or a repair may have become possible.
    var isSuspected = false
}

extension Partition {
    /// Records a corrupt range. A known range that could not be repaired keeps that state unless `hole` requests a
    /// re-examination.
    func holeFound(_ hole: Hole) {
        if let known = holes.firstIndex(where: { $0.from == hole.from }) {
            guard hole.isSuspected, holes[known].isLeft else { return }
            holes[known] = hole
        } else {
            holes.append(hole)
        }
        fetchWatches.noteChange()
    }

    /// Has the scrubber retry the unrepaired ranges. Called when the leader changes or a replica comes back.
    func lookAgainAtHoles() {
        for hole in holes where hole.isLeft { replicaManager.corruptionListener?.damageRead(in: key, hole.from..<hole.to) }
    }

    /// True while a replica outside the ISR is being repaired. It must not rejoin the ISR until the repair ends.
    var isBeingFilled: Bool {
        guard !holes.isEmpty, holes.contains(where: { !$0.isLeft && !$0.isSuspected })
        else { return false }
        return !assigned.inSyncReplicas.contains(context.nodeID)
    }

    func holeFilled(at offset: Offset) { holes.removeAll { $0.from == offset } }

    /// Marks the range that starts at `offset` as unrepaired because no replica could supply its records.
    func holeIsLeft(at offset: Offset) {
        for index in holes.indices where holes[index].from == offset { holes[index].isLeft = true }
    }

    /// Marks all ranges as unrepaired after a resync from the leader was abandoned.
    func holesAreLeft() { for index in holes.indices { holes[index].isLeft = true } }

    /// Removes the suspected ranges in `range` once the scrubber has checked it or it is no longer part of the log.
    func suspicionEnded(in range: Range<Offset>) {
        holes.removeAll { $0.isSuspected && range.contains($0.from) }
    }

    /// Removes the corrupt ranges that extend past the log end offset after a truncation.
    func forgetHolesAtEnd() { holes.removeAll { $0.to > log.logEndOffset } }

    /// Returns the first corrupt range that a read from `offset` would hit. The read fails with a retriable error
    /// during a repair, and with CORRUPT_MESSAGE if the range cannot be repaired.
    package func hole(from offset: Offset) -> Hole? {
        guard !holes.isEmpty, offset >= log.logStartOffset else { return nil }
        return holes.filter { $0.to > offset }.min { $0.from < $1.from }
    }
}
