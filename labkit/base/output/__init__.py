"""What is shown while a command runs, and the cleaning of untrusted text for it."""
