"""The replay of a notebook: settling between cells, judging, and the saved outputs."""
