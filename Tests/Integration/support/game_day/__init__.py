"""The game day: seeded faults in real clusters, with ordinary clients as the oracle for `martlet status`."""
