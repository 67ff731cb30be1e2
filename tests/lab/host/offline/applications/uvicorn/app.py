"""Answers with what the lock file has chosen."""

from fastapi import FastAPI
from fastapi.responses import PlainTextResponse

app = FastAPI()


@app.get("/", response_class=PlainTextResponse)
def front() -> str:
    return "FastAPI answers"
