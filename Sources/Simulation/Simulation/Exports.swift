// `import Simulation` also provides the checker and the histories that `InvariantChecking` declares.
@_exported public import InvariantChecking
