"""What runs on a node. It travels with each job beside cloudpickle, so the node needs only Python.

It imports nothing else of this package, and must get far enough in an old Python to report its version.
"""

#: Where it is in the directory of a task.
DIRECTORY = ".windlass"
