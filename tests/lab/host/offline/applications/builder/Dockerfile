FROM python:3.12 AS builder
COPY requirements.txt .
RUN pip install --prefix=/install --no-warn-script-location -r requirements.txt

FROM python:3.12-slim
COPY --from=builder /install /usr/local
COPY app.py /app/
WORKDIR /app
CMD ["uvicorn", "--host", "0.0.0.0", "--port", "8000", "app:app"]
