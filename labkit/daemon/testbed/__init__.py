"""The first process of a testbed: the throwaway host on which a learner's container runtime runs.

It is no part of labkitd. It starts commands and reports what the kernel shows, and the checks judge
those facts elsewhere (`lessons/checks/testbed.py`).

__main__    the host's setup, and the requests on standard input
jobs        commands, and the limit on their time
inspection  a process's namespaces, mounts, files, interfaces and limits
registry    labkit's registry on the testbed's loopback interface
"""
