"""MartletStreams applications."""
