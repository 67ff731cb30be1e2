FROM python:3.15-slim
RUN pip install flask
COPY app.py /app/
ENV GREETING="Good morning"
CMD ["python", "/app/app.py"]
