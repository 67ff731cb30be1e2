"""Real implementations of the world interfaces: clock, disk, cipher and sockets."""
