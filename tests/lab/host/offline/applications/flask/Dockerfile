FROM python:3.12-slim
ENV PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1
WORKDIR /app
RUN addgroup --system app && adduser --system --ingroup app app
COPY requirements.txt .
RUN pip install --no-cache-dir -r requirements.txt
COPY . .
USER app
EXPOSE 8000
HEALTHCHECK --interval=1s --timeout=5s CMD python -c "import urllib.request as r; r.urlopen('http://localhost:8000/')"
CMD ["gunicorn", "--bind", "0.0.0.0:8000", "app:app"]
