"""The files that go back to a learning management system: grade sheets and feedback."""
