"""Metrics and Prometheus."""
