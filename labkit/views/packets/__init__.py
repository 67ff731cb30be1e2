"""The packets view: a packet's path and the rules that it matched."""
