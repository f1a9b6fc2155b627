"""The part `growth` of `make bench`: how the cost of an operation on one object grows with the other objects.

`dimensions` fills a node with objects and lists the operations. `comparison` measures them on two nodes.
"""
