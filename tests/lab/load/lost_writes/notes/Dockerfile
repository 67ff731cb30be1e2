FROM python:3.15-slim
WORKDIR /app
COPY notes.py .
USER nobody
CMD ["python", "notes.py", "web"]
