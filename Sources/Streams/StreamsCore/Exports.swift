// A `package import` of this module would prevent the specialization of processors (decision 0112).
@_exported public import StreamsState
