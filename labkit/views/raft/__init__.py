"""The raft view: Raft elections and log replication."""
