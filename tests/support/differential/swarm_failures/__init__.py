"""The same failures on a real Swarm of several engines and on the lab's."""
