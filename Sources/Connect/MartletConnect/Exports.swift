// The public API of MartletConnect: the plug-in protocols, the built-in plug-ins and the worker.
@_exported public import ConnectAPI
@_exported public import ConnectWorker
