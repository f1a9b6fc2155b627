internal import Bytes

extension SimulatedConnection {
    enum Phase { case connecting, open, finishing, closed }

    enum Packet {
        case established
        case data(SharedBytes)
        case end
        case reset
    }
}
