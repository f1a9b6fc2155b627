"""The schema registry, serdes and random schemas."""
