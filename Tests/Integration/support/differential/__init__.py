"""The differential test, which runs the same histories on Apache Kafka and on Martlet, and compares the results.

    generator.py    turns a seed into a history (history.py), from scenarios and from random requests (fields.py)
    execution.py    runs histories on a testbed (testbed.py), and returns their transcripts (observations.py)
    comparison.py   finds the differences between two transcripts that permitted.py does not list
    campaign.py     compares many histories on both systems, and replaces a cluster that fails
    reduction.py    shrinks a history that shows a difference
    recordings.py   stores Kafka's transcripts, so that Martlet can be tested without a JVM

docs/design/build-and-tests.md explains the design.
"""
