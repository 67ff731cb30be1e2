"""The livepanel view: the output of a background job."""
