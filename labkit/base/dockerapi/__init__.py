"""Docker's formats and rules that clients and the engine share."""
