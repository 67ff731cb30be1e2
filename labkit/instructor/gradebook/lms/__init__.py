"""The formats of learning management systems: names of downloaded files, and grade sheets."""
