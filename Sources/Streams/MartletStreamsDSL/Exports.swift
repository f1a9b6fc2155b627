// The part of MartletStreams that defines topologies. It depends on no Linux-only code and on no system library.
@_exported public import Serialization
@_exported public import StreamsCore
@_exported public import StreamsDSL
