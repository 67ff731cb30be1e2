"""What this process can find out about its machine and kernel, and the system calls."""
