FROM python:3.15-slim
COPY memos.py /
ARG VERSION
ENV VERSION=$VERSION
CMD ["python", "-S", "/memos.py", "web"]
