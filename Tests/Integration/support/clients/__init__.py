"""Kafka clients, raw requests and client programs."""
