// The public API of MartletStreams. Declarations that only the engine uses have `package` access.
@_exported public import MartletClient
@_exported public import Serialization
@_exported public import StreamsCore
@_exported public import StreamsDSL
@_exported public import StreamsRuntime
