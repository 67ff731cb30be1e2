"""The lab in a kernel of its own: User-Mode Linux, started as an ordinary program.

`machine` stays outside and holds the lab's sockets; `init` is the first process inside and starts
labkitd there. One `Carrier` on each side takes every connection across, over the frames of
`multiplexer` and the shared memory of `rings`.
"""
