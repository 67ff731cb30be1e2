FROM python:3.15-slim
WORKDIR /app
COPY requirements.txt .
RUN pip install --no-cache-dir -r requirements.txt
RUN mkdir /data && chown 1000 /data
COPY app.py .
ENV GREETING="Good morning" DATA_DIR=/data
USER 1000
CMD ["python", "app.py"]
