package import Model

extension SimulatedConnection {
    /// Returns the arrival time of a packet's last byte under the bandwidth limit. Its first byte arrives at `first`.
    func throttle(_ byteCount: Int, from first: Instant) -> Instant {
        guard let rate = network.quality(from: process.host, to: remoteHost)?.bytesPerSecond,
            rate > 0
        else { return first }
        let last = first + Duration.seconds(byteCount) / rate
        let isContinued = throttledTransfer.upperBound > time.now
        throttledTransfer = (isContinued ? throttledTransfer.lowerBound : first)..<last
        return last
    }

    package func lastReceiveTime() -> Instant? {
        isPeerReachable && remote?.throttledTransfer.contains(time.now) == true ? time.now : nil
    }
}
